"""A shop. It saves each order in PostgreSQL, and tells the warehouse through a set in Redis.

With OUTBOX=yes, it repeats the second step until that has succeeded. Otherwise it tries once: the planted bug.
It speaks both protocols itself, so that it needs no packages.
"""
import os
import socket
import struct
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def sql(query: str) -> list[str]:
    """Runs a query in PostgreSQL, and returns its only column."""
    def packet(body: bytes) -> bytes:
        return struct.pack("!I", len(body) + 4) + body

    with socket.create_connection(("db", 5432), timeout=1) as connection, connection.makefile("rb") as answers:
        connection.sendall(packet(b"\0\3\0\0user\0postgres\0\0") + b"Q" + packet(query.encode() + b"\0"))
        rows: list[str] = []
        while len(head := answers.read(5)) == 5:
            kind, size = struct.unpack("!cI", head)
            body = answers.read(size - 4)
            if kind == b"D":
                rows.append(body[6:].decode())
            elif kind == b"C":
                return rows
        raise OSError("the query failed")


def tell_warehouse(order: str) -> None:
    with socket.create_connection(("queue", 6379), timeout=1) as connection:
        connection.sendall(f"SADD shipments {order}\r\n".encode())
        if not connection.recv(100).startswith(b":"):
            raise OSError("the queue has not taken it")
    sql(f"update orders set sent = true where id = {order}")


def empty_outbox() -> None:
    while True:
        time.sleep(1)
        try:
            for order in sql("select id from orders where not sent"):
                tell_warehouse(order)
        except OSError as error:
            print("the outbox has to wait:", error, flush=True)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer(sql("select id from orders order by id"))

    def do_POST(self) -> None:
        [order] = sql("insert into orders default values returning id")
        try:
            tell_warehouse(order)
        except OSError as error:
            print(f"WARN the warehouse may not know of order {order}: {error}", flush=True)
        self.answer([order])

    def answer(self, orders: list[str]) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(" ".join(orders).encode())


if os.environ["OUTBOX"] == "yes":
    threading.Thread(target=empty_outbox, daemon=True).start()
ThreadingHTTPServer(("", 8080), Handler).serve_forever()
