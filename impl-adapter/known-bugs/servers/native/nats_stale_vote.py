#!/usr/bin/env python3
"""NATS: two servers lead the same term, because a candidate counts a vote from its previous election.

Proxies delay the data between the servers, but neither change nor reorder it. The Raft group is `_meta_`.
"""

import itertools
import re
import signal
import socket
import threading
import time
from contextlib import suppress
from queue import Queue

import machine

END = (0.0, b"")
NODES = (1, 2, 3)
LINKS = list(itertools.permutations(NODES, 2))
# Each link forwards only the data that it read before this time.
open_until = dict.fromkeys(LINKS, float("inf"))


def deliver(chunks: Queue[tuple[float, bytes]], destination: socket.socket, link: tuple[int, int]) -> None:
    with suppress(OSError):
        for read_at, data in iter(chunks.get, END):
            while read_at > open_until[link]:
                time.sleep(0.02)
            destination.sendall(data)
        destination.shutdown(socket.SHUT_RDWR)


def forward(source: socket.socket, destination: socket.socket, link: tuple[int, int]) -> None:
    chunks: Queue[tuple[float, bytes]] = Queue()
    threading.Thread(target=deliver, args=(chunks, destination, link), daemon=True).start()
    with suppress(OSError):
        while data := source.recv(65536):
            chunks.put((time.monotonic(), data))
    chunks.put(END)


def proxy(caller: int, callee: int) -> None:
    listener = socket.create_server((f"127.0.0.{callee}", 7000 + caller))
    while True:
        near = listener.accept()[0]
        try:
            far = socket.create_connection((f"127.0.0.{callee}", 6222))
        except OSError:
            near.close()
            continue
        for direction in (near, far, (caller, callee)), (far, near, (callee, caller)):
            threading.Thread(target=forward, args=direction, daemon=True).start()


def start(node: int) -> None:
    """Starts a server that advertises a closed port, so that its peers can reach it only through the proxies."""
    routes = ",".join(f"nats://127.0.0.{it}:{6222 if it == node else 7000 + node}" for it in NODES)
    machine.start(
        f"n{node}",
        f"nats-server --debug --jetstream --store_dir n{node} --name n{node} --addr 127.0.0.{node} --cluster_name c "
        f"--cluster nats://127.0.0.{node}:6222 --cluster_advertise 127.0.0.{node}:7000 --routes {routes}",
    )


def last_campaign(node: int) -> int:
    return max(map(int, re.findall(r"Sending out voteRequest \{term:(\d+)", machine.log(f"n{node}"))), default=0)


def leads(node: int) -> bool:
    return re.findall(r"Switching to (\w+)", machine.log(f"n{node}"))[-1:] == ["leader"]


def show() -> bool:
    for link in LINKS:
        threading.Thread(target=proxy, args=link, daemon=True).start()
    for node in NODES:
        start(node)
    time.sleep(10)
    old_leader = machine.wait_for(lambda: [it for it in NODES if leads(it)])[0]
    term = last_campaign(old_leader)
    open_until.update(dict.fromkeys(LINKS, 0))

    # One follower campaigns, and the other's vote is delayed.
    candidate = machine.wait_for(lambda: [it for it in NODES if last_campaign(it) > term])[0]
    (voter,) = set(NODES) - {old_leader, candidate}
    machine.send(f"n{candidate}", signal.SIGSTOP)
    voted_at = open_until[candidate, voter] = time.monotonic() + 1

    # The other two servers elect a leader. The vote arrives when the candidate campaigns for that leader's term.
    machine.wait_for(lambda: last_campaign(voter) > term + 1)
    open_until[voter, old_leader] = open_until[old_leader, voter] = float("inf")
    winner = machine.wait_for(lambda: [it for it in NODES if last_campaign(it) > term and leads(it)])[0]
    machine.send(f"n{candidate}", signal.SIGCONT)
    machine.wait_for(lambda: last_campaign(candidate) == last_campaign(winner))
    open_until[voter, candidate] = voted_at
    time.sleep(1)
    terms = {f"n{it}": last_campaign(it) for it in NODES if leads(it)}
    print(f"the leaders and their terms: {terms}")
    return len(terms) > len(set(terms.values()))


machine.main(show)
