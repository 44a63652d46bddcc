"""payments.py [BANK]: a shop that charges each order at that host, and retries. Without a host, the bank itself."""

import socket
import sys

charges: list[bytes] = []


def charge(order: bytes) -> bytes:
    head = b"POST /charges HTTP/1.0\r\nAuthorization: Bearer hunter22\r\nContent-Length: %d\r\n\r\n" % len(order)
    for _ in range(2):
        try:
            with socket.create_connection((sys.argv[1], 80), 1) as bank:
                bank.sendall(head + order)
                if bank.makefile("rb").read():
                    return b"200 OK\r\n\r\n"
        except OSError:
            pass
    return b"502 Bad Gateway\r\n\r\n"


def respond(request: bytes) -> bytes:
    order = request.partition(b"\r\n\r\n")[2]
    if request.startswith(b"GET"):
        return b"200 OK\r\n\r\n" + b"".join(charges)
    if sys.argv[1:]:
        return charge(order)
    charges.append(order)
    return b"201 Created\r\n\r\n<img>"


server = socket.create_server(("", 80))
while True:
    with server.accept()[0] as peer, peer.makefile("rb") as lines:
        try:
            request = b""
            while not request.endswith(b"\r\n\r\n") and (line := lines.readline()):
                request += line
            request += lines.readline() if request.startswith(b"POST") else b""
            if request.endswith(b"\n"):
                peer.sendall(b"HTTP/1.0 " + respond(request))
        except OSError:
            pass
