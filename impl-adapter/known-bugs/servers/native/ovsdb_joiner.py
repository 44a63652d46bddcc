#!/usr/bin/env python3
"""ovsdb-server: a server that is killed while it joins a cluster never starts again. This needs strace."""

import machine
import ovsdb_cluster as cluster


def show() -> bool:
    cluster.form(1, 2)
    cluster.create(3)
    # The server syncs its folder after it has created a file for the snapshot, and after it has renamed that.
    cluster.start(3, "strace -f -o /dev/null -P $PWD -e inject=fsync:signal=KILL:when=2")
    machine.wait_for(lambda: machine.has_ended("n3"))
    cluster.start(3)
    machine.wait_for(lambda: machine.has_ended("n3") or "Status: cluster member" in cluster.status(3))
    print(machine.log("n3"), end="")
    return "server does not belong to cluster" in machine.log("n3")


machine.main(show)
