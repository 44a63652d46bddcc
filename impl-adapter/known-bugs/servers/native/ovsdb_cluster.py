"""A clustered database of ovsdb-server for the scripts on its bugs. Server N has the address 127.0.0.N."""

import json
from pathlib import Path

import machine

SCHEMA = {"name": "kv", "version": "1.0.0", "tables": {"kv": {"columns": {"value": {"type": "integer"}}}}}


def create(node: int) -> None:
    if node == 1:
        Path("schema").write_text(json.dumps(SCHEMA))
        machine.shell("ovsdb-tool create-cluster n1.db schema tcp:127.0.0.1:6644")
    else:
        machine.shell(f"ovsdb-tool join-cluster n{node}.db kv tcp:127.0.0.{node}:6644 tcp:127.0.0.1:6644")


def start(node: int, wrapper: str = "") -> None:
    options = f"--remote=ptcp:6640:127.0.0.{node} --unixctl=$PWD/n{node}.ctl -vsyslog:off"
    machine.start(f"n{node}", f"{wrapper} ovsdb-server n{node}.db {options}")


def status(node: int) -> str:
    return machine.attempt(f"ovs-appctl -t $PWD/n{node}.ctl cluster/status kv")


def form(*nodes: int) -> None:
    for node in nodes:
        create(node)
        start(node)
        machine.wait_for(lambda: "Status: cluster member" in status(node))
