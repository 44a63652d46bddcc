#!/usr/bin/env python3
"""ovsdb-server: a server is told that it has joined a cluster, whose other servers never count it as a member."""

import signal
import time

import machine
import ovsdb_cluster as cluster


def show() -> bool:
    cluster.form(1, 2, 3)
    # The leader must outlast the second request of the new server, which comes after a second.
    machine.shell("ovs-appctl -t $PWD/n1.ctl cluster/change-election-timer kv 2000")
    machine.wait_for(lambda: all("Election timer: 2000\n" in cluster.status(node) for node in (1, 2, 3)))
    machine.kill("n2", "n3")
    cluster.form(4)
    print("n4 has joined, although only two of four servers run")
    machine.kill("n1")
    machine.send("n4", signal.SIGSTOP)
    cluster.start(2)
    cluster.start(3)
    machine.wait_for(lambda: any("Role: leader" in cluster.status(node) for node in (2, 3)))
    cluster.start(1)
    machine.send("n4", signal.SIGCONT)
    time.sleep(20)
    counting = [f"n{node}" for node in (1, 2, 3, 4) if "at tcp:127.0.0.4:6644" in cluster.status(node)]
    print(f"20 s after all servers are back, these count n4 as a member: {' '.join(counting)}")
    return counting == ["n4"] and "joining" not in cluster.status(4)


machine.main(show)
