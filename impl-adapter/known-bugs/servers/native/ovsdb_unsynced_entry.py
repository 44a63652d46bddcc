#!/usr/bin/env python3
"""ovsdb-server: a restarted follower acknowledges an entry that it has never synced, and a power loss then takes a
committed transaction. This needs root and strace."""

import json
import shutil
import time
from pathlib import Path

import machine
import ovsdb_cluster as cluster


def transaction(node: int, **operation: object) -> str:
    request = json.dumps(["kv", {"table": "kv", **operation}])
    return f"ovsdb-client --timeout=20 --no-leader-only transact tcp:127.0.0.{node}:6640 '{request}'"


def show() -> bool:
    machine.mount_disk("ext4")
    cluster.form(1, 2, 3)
    # This leaves the script enough time to restart n3 before n1 steps down.
    for milliseconds in (2000, 4000):
        machine.shell(f"ovs-appctl -t $PWD/n1.ctl cluster/change-election-timer kv {milliseconds}")
        time.sleep(0.5)
    machine.kill("n3")
    Path("n3.db").symlink_to(shutil.move("n3.db", "disk"))
    machine.shell("sync --file-system disk")
    cluster.start(3, "strace -f -o /dev/null -e inject=fsync:signal=KILL")
    machine.wait_for(lambda: "is leader for term" in machine.log("n3"))
    machine.kill("n2")
    machine.start("client", transaction(1, op="insert", row={"value": 1}))
    machine.wait_for(lambda: machine.has_ended("n3"))
    cluster.start(3)
    machine.wait_for(lambda: machine.has_ended("client"))
    print("response to the insert of 1:", machine.log("client"), end="")
    machine.kill("n1")
    machine.lose_power("n3")
    cluster.start(2)
    cluster.start(3)
    machine.wait_for(lambda: "uuid" in machine.attempt(transaction(2, op="insert", row={"value": 2})))
    select = transaction(2, op="select", where=[], columns=["value"])
    machine.wait_for(lambda: '"value":2' in machine.attempt(select))
    rows = machine.shell(select)
    print("rows at n2 after an insert of 2:", rows, end="")
    return "uuid" in machine.log("client") and "error" not in machine.log("client") and '"value":1' not in rows


machine.main(show)
