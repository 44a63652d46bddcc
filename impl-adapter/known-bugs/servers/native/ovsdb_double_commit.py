#!/usr/bin/env python3
"""ovsdb-server: one request on one unbroken connection is committed twice.

The leader is paused for longer than a follower waits for the outcome of a forwarded transaction.
"""

import json
import signal
import time

import machine
import ovsdb_cluster as cluster

CLIENT = "ovsdb-client --no-leader-only transact tcp:127.0.0.2:6640"


def command(**operation: object) -> str:
    return f"{CLIENT} '{json.dumps(['kv', {'table': 'kv', **operation}])}'"


def show() -> bool:
    cluster.form(1, 2)
    machine.shell(command(op="insert", row={"value": 0}))
    machine.send("n1", signal.SIGSTOP)
    machine.start("client", command(op="mutate", where=[], mutations=[["value", "+=", 1]]))
    time.sleep(4)
    machine.send("n1", signal.SIGCONT)
    machine.wait_for(lambda: machine.has_ended("client"))
    time.sleep(3)
    value = json.loads(machine.shell(command(op="select", where=[])))[0]["rows"][0]["value"]
    print(f"one increment got the response {machine.log('client').strip()}, and the value is {value}")
    return value > 1


machine.main(show)
