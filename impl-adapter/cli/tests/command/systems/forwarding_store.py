"""A store whose first node keeps the data. The others forward each request, and a second attempt can repeat a write."""

import re
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from threading import Thread

attempts, node, port, peer_port = map(int, sys.argv[1:5])
primary = ("127.0.0.1", int(sys.argv[5].split(",")[0]))
timeout = float(sys.argv[6])
data: dict[bytes, bytes] = {}


def apply(key: bytes, value: bytes = b"") -> bytes:
    if value:
        data[key] = value
    return data.get(key, b"")


def forward(key: bytes, value: bytes) -> bytes:
    for _ in range(attempts):
        with suppress(OSError), socket.create_connection(primary, timeout=timeout) as link:
            link.sendall(b"%s %s\n" % (key, value))
            if (line := link.makefile("rb").readline()).endswith(b"\n"):
                return line.strip()
    raise TimeoutError


def serve_peer(link: socket.socket) -> None:
    with suppress(OSError), link:
        if (line := link.makefile("rb").readline()).endswith(b"\n"):
            link.sendall(apply(*line.split()) + b"\n")


def serve_client(link: socket.socket) -> None:
    with suppress(OSError), link, link.makefile("rb") as stream:
        while head := b" ".join(iter(lambda: stream.readline().strip(), b"")):
            size = re.search(rb"content-length: (\d+)", head.lower())
            key, value = head.split()[1], stream.read(int(size[1]) if size else 0)
            body = apply(key, value) if node == 1 else forward(key, value)
            link.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


def listen(number: int, serve: Callable[[socket.socket], None]) -> None:
    listener = socket.create_server(("127.0.0.1", number))
    while True:
        Thread(target=serve, args=[listener.accept()[0]]).start()


Thread(target=listen, args=[peer_port, serve_peer]).start()
listen(port, serve_client)
