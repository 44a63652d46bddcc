#!/usr/bin/env python3
"""NATS: after a redelivery to a client that has disconnected, pulls with `no_wait` miss the newest message."""

import json
import socket
import time

import machine
from nats_cluster import ask

NEXT = "$JS.API.CONSUMER.MSG.NEXT.s.c"


def pull(**options: bool) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", 4222), timeout=2)
    body, inbox = json.dumps({"batch": 1, **options}), f"inbox{time.monotonic_ns()}"
    connection.sendall(f'CONNECT {{"headers":true}}\r\nSUB {inbox} 1\r\nPUB {NEXT} {inbox} {len(body)}\r\n'.encode())
    connection.sendall(f"{body}\r\n".encode())
    return connection


def fetch(acknowledges: bool = True) -> str:
    """Returns the next message, or the server's status."""
    with pull(no_wait=True) as connection, connection.makefile() as lines:
        header = next(line for line in lines if "MSG" in line[:4]).split()
        if acknowledges and header[0] == "MSG":
            connection.sendall(f"PUB {header[3]} 0\r\n\r\n".encode())
        time.sleep(0.2)
        return next(lines).strip()


def show() -> bool:
    machine.start("n1", "nats-server --jetstream --store_dir n1 --addr 127.0.0.1")
    machine.wait_for(lambda: ask(1, "$JS.API.STREAM.CREATE.s", '{"name": "s"}'))
    consumer = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": 2 * 10**9}
    assert ask(1, "$JS.API.CONSUMER.DURABLE.CREATE.s.c", json.dumps({"stream_name": "s", "config": consumer}))
    assert ask(1, "s", "first") and fetch(acknowledges=False) == "first"
    with pull():
        time.sleep(0.2)
    time.sleep(3)
    assert ask(1, "s", "second")
    responses = [fetch() for _ in range(20)]
    print(f"after `second` was stored, 20 pulls returned only: {sorted(set(responses))}")
    return "second" not in responses


machine.main(show)
