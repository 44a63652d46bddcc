"""A bank, a shop and a customer, which repeat a payment after an error or 20 s of silence.

The bank ignores a payment whose key it knows. The party that `$CARELESS` names draws a new key for each attempt.
"""

import os
import socket
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

PARTY = sys.argv[1]
lock = threading.Lock()


def pay(server: str, order: str, key: str) -> None:
    for _ in range(3):
        with suppress(OSError), socket.create_connection((server, 80), 20) as peer:
            peer.sendall(f"{order} {key}\n".encode())
            if peer.recv(1):
                return
        key = os.urandom(8).hex() if os.environ["CARELESS"] == PARTY else key
        time.sleep(0.2)


def charge(order: str, key: str) -> None:
    with lock:
        if not Path(order).exists():
            Path("new").write_text(key)
            Path("new").rename(order)
        if Path(order).read_text() != key:
            print("charged twice", flush=True)
            os._exit(1)


def handle(peer: socket.socket) -> None:
    with suppress(OSError), peer, peer.makefile() as lines:
        if (line := lines.readline()).endswith("\n"):
            if PARTY == "bank":
                charge(*line.split())
            else:
                pay("bank", *line.split())
            peer.sendall(b"k")


if PARTY == "customer":
    pay("shop", os.urandom(8).hex(), "first")
else:
    listener = socket.create_server(("", 80))
    while True:
        threading.Thread(target=handle, args=listener.accept()[:1]).start()
