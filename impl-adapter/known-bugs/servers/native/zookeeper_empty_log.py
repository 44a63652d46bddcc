#!/usr/bin/env python3
"""ZooKeeper: a server that is killed before it has written the header of a new log cannot start.

This needs strace and kazoo. It runs the ZooKeeper of CLASSPATH, or else that of Debian.
"""

import sys
from pathlib import Path

import machine
from zookeeper_cluster import start

LOG = "n1/version-2/log.100000001"
CONNECT = "from kazoo.client import KazooClient; KazooClient('127.0.0.1:2182').start(60)"


def show() -> bool:
    start(1, f"strace -f -o /dev/null -P $PWD/{LOG} -e inject=write:signal=KILL")
    start(2)
    machine.wait_for(lambda: "Have quorum of supporters" in machine.log("n2"))
    # The client's session is the first transaction.
    machine.start("client", f'{sys.executable} -c "{CONNECT}"')
    machine.wait_for(lambda: machine.has_ended("n1"))
    # The first failed start does not repair the file.
    for _ in range(2):
        start(1)
        machine.wait_for(lambda: machine.has_ended("n1"))
    is_unreadable = "EOFException" in machine.log("n1")
    print(f"{LOG} has {Path(LOG).stat().st_size} bytes; the second restart got an EOFException: {is_unreadable}")
    return is_unreadable


machine.main(show)
