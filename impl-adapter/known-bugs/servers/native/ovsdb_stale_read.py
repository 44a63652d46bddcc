#!/usr/bin/env python3
"""ovsdb-server: a leader that is cut off answers a read with data that its successor has overwritten.

The server's own test command cuts it off. In some runs, its random timeout ends before it has a successor.
"""

import json

import machine
import ovsdb_cluster as cluster


def transact(node: int, **operation: object) -> dict:
    request = json.dumps(["kv", {"table": "kv", **operation}])
    return json.loads(machine.shell(f"ovsdb-client --no-leader-only transact tcp:127.0.0.{node}:6640 '{request}'"))[0]


def leads(node: int) -> bool:
    return "Role: leader" in cluster.status(node)


def show() -> bool:
    cluster.form(1, 2, 3)
    assert "uuid" in transact(1, op="insert", row={"value": 1})
    machine.shell("ovs-appctl -t $PWD/n1.ctl cluster/failure-test stop-raft-rpc")
    successor = machine.wait_for(lambda: next(filter(leads, (2, 3)), None))
    assert transact(successor, op="update", where=[], row={"value": 2}) == {"count": 1}
    if not leads(1):
        return False
    value = transact(1, op="select", where=[])["rows"][0]["value"]
    still_leads = leads(1)
    print(f"n{successor} has committed 2, and then n1 reads {value}. After that, n1 leads: {still_leads}")
    return value == 1 and still_leads


machine.main(show)
