#!/usr/bin/env python3
"""ovsdb-server: a server that is leaving uses a whole core while the cluster has no leader."""

import signal
import time
from pathlib import Path

import machine
import ovsdb_cluster as cluster


def cpu_share(name: str) -> float:
    """The share of the next two seconds in which the server runs, or waits for a core."""
    statistics = Path(f"/proc/{machine.servers[name].pid}/schedstat")
    before = sum(map(int, statistics.read_text().split()[:2]))
    time.sleep(2)
    return (sum(map(int, statistics.read_text().split()[:2])) - before) / 2e9


def show() -> bool:
    cluster.form(1, 2, 3)
    machine.send("n1", signal.SIGSTOP)
    machine.send("n2", signal.SIGSTOP)
    before = cpu_share("n3")
    machine.shell("ovs-appctl -t $PWD/n3.ctl cluster/leave kv")
    time.sleep(2)
    after = cpu_share("n3")
    print(f"n3 is busy for {before:.0%} of the time before `cluster/leave`, and for {after:.0%} afterwards")
    return before < 0.2 and after > 0.8


machine.main(show)
