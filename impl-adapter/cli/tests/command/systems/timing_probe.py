"""Runs experiments whose outcomes depend on timing, and prints each outcome once.

Usage: timing_probe.py ID HOST PORT MEMBERS. Node 1 has the server of each experiment. A put of `k1` at any node runs
their clients there, and a put of `k2` runs that for a paused server.
"""

import ctypes
import os
import select
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer

Address = tuple[str, int]
FIRST_PORT = 7100
HOST, SERVER = sys.argv[2], sys.argv[4].split(",")[0]
seen: set[str] = set()
data: dict[str, bytes] = {}


def note(name: str, value: object) -> None:
    line = f"outcome:{name}={value}\n"
    if line not in seen:
        seen.add(line)
        os.write(1, line.encode())


def start(function: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def connect(address: Address, has_nagle: bool = False) -> socket.socket:
    peer = socket.create_connection(address, 5)
    peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, not has_nagle)
    return peer


def count_reads(name: str, listener: socket.socket) -> None:
    """Echoes two bytes, and then counts the reads up to the end of the stream."""
    with listener.accept()[0] as peer:
        for _ in range(2):
            peer.send(peer.recv(1))
        note(f"{name}.reads", min(len(list(iter(lambda: peer.recv(1 << 20), b""))), 3))


def send_parts(address: Address, sizes: list[int], gap: float = 0, has_nagle: bool = False) -> None:
    with connect(address, has_nagle) as peer:
        for _ in range(2):
            peer.send(b"?")
            peer.recv(1)
        for size in sizes:
            peer.sendall(bytes(size))
            if gap:
                time.sleep(gap)


def close_unread(_: str, listener: socket.socket) -> None:
    with listener.accept()[0]:
        time.sleep(0.05)


def fill_buffer(address: Address) -> None:
    with connect(address) as peer:
        peer.setblocking(False)
        note("large-write.is-short", peer.send(bytes(900_000)) < 900_000)
        try:
            while True:
                peer.send(bytes(1 << 20))
        except OSError as error:
            note("full-buffer", type(error).__name__)
        peer.settimeout(5)
        try:
            note("unread-data", len(peer.recv(1)))
        except OSError as error:
            note("unread-data", type(error).__name__)


def poll_two(name: str, listener: socket.socket) -> None:
    with listener.accept()[0] as one, listener.accept()[0] as other, select.epoll() as poll:
        peers = {one.fileno(): "a", other.fileno(): "b"}
        for number in peers:
            poll.register(number, select.EPOLLIN)
        other.send(b"!")
        note(name, "".join(peers[number] for number, _ in poll.poll()))


def send_on_two(address: Address) -> None:
    with connect(address) as one, connect(address) as other:
        other.recv(1)
        one.send(b"a")
        other.send(b"b")


def accept_two(name: str, listener: socket.socket) -> None:
    with listener.accept()[0] as one:
        note(f"{name}.has-second", bool(select.select([listener], [], [], 0)[0]))
        with listener.accept()[0] as other:
            note(f"{name}.order", (one.recv(1) + other.recv(1)).decode())


def connect_in_threads(address: Address) -> None:
    barrier = threading.Barrier(2)

    def greet(name: bytes) -> None:
        barrier.wait()
        with connect(address) as peer:
            peer.send(name)

    for thread in [start(greet, name) for name in (b"a", b"b")]:
        thread.join()


def never_accept(_: str, listener: socket.socket) -> None:
    listener.listen(1)
    threading.Event().wait()


def try_request(name: str, address: Address) -> None:
    try:
        with socket.create_connection(address, 0.05) as peer:
            peer.send(b"?")
        note(name, "connected")
    except OSError as error:
        note(name, type(error).__name__)


def await_request(name: str, listener: socket.socket) -> None:
    with select.epoll() as poll:
        poll.register(listener, select.EPOLLIN)
        # Python itself would repeat a call that is interrupted.
        count = ctypes.CDLL(None).epoll_wait(poll.fileno(), ctypes.create_string_buffer(12), 1, -1)
    note(f"{name}.epoll", count)
    with listener.accept()[0] as peer:
        note(f"{name}.abandoned-bytes", len(peer.recv(1)))


EXPERIMENTS: dict[str, tuple[Callable[[str, socket.socket], None], Callable[[Address], None]]] = {
    "one-write": (count_reads, lambda to: send_parts(to, [100])),
    "two-writes": (count_reads, lambda to: send_parts(to, [1, 1])),
    "many-frames": (count_reads, lambda to: send_parts(to, [20_000])),
    "nagle": (count_reads, lambda to: send_parts(to, [1, 1, 1], 0.008, True)),
    "buffers": (close_unread, fill_buffer),
    "ready": (poll_two, send_on_two),
    "accepts": (accept_two, connect_in_threads),
    "backlog": (never_accept, lambda to: try_request("backlog", to)),
    "pause": (await_request, lambda to: try_request("pause", to)),
}


def serve(name: str, listener: socket.socket) -> None:
    while True:
        with suppress(OSError):
            EXPERIMENTS[name][0](name, listener)


class Store(BaseHTTPRequestHandler):
    def answer(self, body: bytes) -> None:
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    def do_GET(self) -> None:
        self.answer(data.get(self.path, b""))

    def do_PUT(self) -> None:
        data[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        for port, (name, (_, client)) in enumerate(EXPERIMENTS.items(), FIRST_PORT):
            for _round in range(3 if self.path == ("/k2" if name == "pause" else "/k1") else 0):
                with suppress(OSError):
                    client((SERVER, port))
                time.sleep(0.005)
        self.answer(b"")


if sys.argv[1] == "1":
    for own_port, experiment in enumerate(EXPERIMENTS, FIRST_PORT):
        start(serve, experiment, socket.create_server((HOST, own_port)))
HTTPServer((HOST, int(sys.argv[3])), Store).serve_forever()
