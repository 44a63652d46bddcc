#!/usr/bin/env python3
"""etcd: two members that can reach each other elect no leader.

A proxy stands before each member's peer port. It leaves the connections of a killed member open and silent, as a power
loss does, and it holds back data for a while. It also answers TCP's keepalive, which would end the outage after 30 s.
"""

import json
import socket
import threading
import time
import urllib.request
from contextlib import suppress

import machine

MEMBERS = "n1=http://127.0.0.1:2390,n2=http://127.0.0.2:2390"
is_open = threading.Event()
# Keeps these sockets from being closed.
silent: list[socket.socket] = []


def copy(source: socket.socket, target: socket.socket) -> None:
    """Passes on data, but not the end of a connection."""
    with suppress(OSError):
        while (data := source.recv(65536)) and is_open.wait():
            target.sendall(data)
    silent.append(target)


def proxy(host: str) -> None:
    listener = socket.create_server((host, 2390))
    while True:
        caller, _ = listener.accept()
        try:
            member = socket.create_connection((host, 2380))
        except OSError:
            caller.close()
            continue
        for ends in ((caller, member), (member, caller)):
            threading.Thread(target=copy, args=ends, daemon=True).start()


def start(node: int) -> None:
    url = f"http://127.0.0.{node}"
    machine.start(f"n{node}", f"""etcd --name n{node} --initial-cluster {MEMBERS} --listen-peer-urls {url}:2380 \
        --initial-advertise-peer-urls {url}:2390 --listen-client-urls {url}:2379 --advertise-client-urls {url}:2379""")


def ask(node: int, path: str, body: str = "{}") -> dict:
    with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.{node}:2379/v3/{path}", body.encode(), 1) as answer:
        return json.load(answer)
    return {}


def put(node: int) -> bool:
    return "header" in ask(node, "kv/put", '{"key": "aw=="}')


def leads(node: int) -> bool:
    status = ask(node, "maintenance/status")
    return "leader" in status and status["leader"] == status["header"]["member_id"]


def show() -> bool:
    is_open.set()
    for node in (1, 2):
        threading.Thread(target=proxy, args=[f"127.0.0.{node}"], daemon=True).start()
        start(node)
    machine.wait_for(lambda: put(1) and put(2))
    follower = 2 if leads(1) else 1
    machine.kill(f"n{follower}")
    start(follower)
    machine.wait_for(lambda: put(follower))
    if leads(follower):
        return False
    is_open.clear()
    for _ in range(10):
        threading.Thread(target=put, args=[follower]).start()
    machine.wait_for(lambda: not leads(3 - follower))
    is_open.set()
    since = time.monotonic()
    while time.monotonic() < since + 25:
        if put(1) or put(2):
            print(f"a write succeeds after {time.monotonic() - since:.0f} s")
            return False
    print(f"no write succeeds for 25 s. A member leads: {leads(1) or leads(2)}")
    return True


machine.main(show)
