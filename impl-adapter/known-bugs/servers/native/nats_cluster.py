"""Three servers of NATS that sync each write, with a replicated stream `s`."""

import json
import signal
import socket
import time
from contextlib import suppress
from pathlib import Path

import machine


def start(*nodes: int) -> None:
    """n1 has its data in the folder `disk`."""
    routes = ",".join(f"nats://127.0.0.{it}:6222" for it in (1, 2, 3))
    for node in nodes:
        machine.start(
            f"n{node}",
            f"nats-server --config sync.conf --jetstream --store_dir {'disk/' * (node == 1)}n{node} --name n{node} "
            f"--addr 127.0.0.{node} --cluster_name c --cluster nats://127.0.0.{node}:6222 --routes {routes}",
        )


def stop(*nodes: int) -> None:
    machine.kill(*(f"n{node}" for node in nodes), number=signal.SIGTERM)


def ask(node: int, subject: str, body: str = "") -> dict:
    """The answer to a request; it is empty after an error."""
    with suppress(OSError), socket.create_connection((f"127.0.0.{node}", 4222), timeout=1) as connection:
        connection.sendall(f"CONNECT {{}}\r\nSUB answer 1\r\nPUB {subject} answer {len(body)}\r\n{body}\r\n".encode())
        for line in connection.makefile():
            if line.startswith("{"):
                return {} if "error" in (answer := json.loads(line)) else answer
    return {}


def leader(node: int) -> int:
    """Waits until the stream has a leader that runs."""

    def find() -> str | None:
        name = ask(node, "$JS.API.STREAM.INFO.s").get("cluster", {}).get("leader")
        return name if name in machine.servers else None

    return int(machine.wait_for(find)[1])


def messages(node: int) -> int:
    return machine.wait_for(lambda: ask(node, "$JS.API.STREAM.INFO.s"))["state"]["messages"]


def form() -> None:
    """Creates the stream with one message, and lets n1 lead it."""
    Path("sync.conf").write_text("jetstream { sync_interval: always }")
    start(1, 2, 3)
    machine.wait_for(lambda: ask(1, "$JS.API.STREAM.CREATE.s", '{"name": "s", "num_replicas": 3}'))
    while leader(1) != 1:
        ask(1, "$JS.API.STREAM.LEADER.STEPDOWN.s", '{"placement": {"preferred": "n1"}}')
    machine.wait_for(lambda: ask(1, "s", "first"))
    time.sleep(2)
