#!/usr/bin/env python3
"""Valkey Cluster: after a power loss, a node has an empty nodes.conf, and starts with a new identity.

This needs root. The optional argument is the file system, by default xfs.
"""

import sys
from pathlib import Path

import machine


def ask(node: int, command: str) -> str:
    return machine.attempt(f"valkey-cli -p {7000 + node} {command}")


def start(node: int) -> None:
    directory = "disk" if node == 1 else f"n{node}"
    Path(directory).mkdir(exist_ok=True)
    machine.start(f"n{node}", f"valkey-server --bind 127.0.0.1 --port {7000 + node} --dir {directory} --save '' "
                  "--appendonly yes --appendfsync always --cluster-enabled yes --cluster-node-timeout 1000 "
                  "--cluster-require-full-coverage no")
    machine.wait_for(lambda: ask(node, "ping") == "PONG")


def show() -> bool:
    machine.mount_disk(sys.argv[1] if sys.argv[1:] else "xfs")
    for node in (1, 2, 3):
        start(node)
    machine.shell("valkey-cli --cluster create 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003 --cluster-yes")
    # The key `b` belongs to n1.
    machine.wait_for(lambda: ask(1, "set b 1") == "OK")
    identity = ask(1, "cluster myid")
    machine.shell("sync --file-system disk")
    machine.kill("n3")
    machine.wait_for(lambda: ",fail " in Path("disk/nodes.conf").read_text())
    # The sync of this write commits the file system's journal, and with it the rename of nodes.conf.
    machine.wait_for(lambda: ask(1, "set b 2") == "OK")
    machine.lose_power("n1")
    size = Path("disk/nodes.conf").stat().st_size
    start(1)
    print(f"n1 was {identity}. Its nodes.conf had {size} bytes, and it now knows:\n{ask(1, 'cluster nodes')}")
    return size == 0 and ask(1, "cluster myid") != identity


machine.main(show)
