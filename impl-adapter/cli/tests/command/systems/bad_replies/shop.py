"""shop.py PROTOCOL [BUG]: keeps its orders in the service `store`. Without a bug, it passes each error on.

The bug `ignores:ERROR` takes an error for a success, and `gives-up:ERROR` does so after six attempts. `repeats:ERROR`
sends the order again, `keeps:EXCEPTION` returns the part of a response that came before that, and
`few-reads` takes five reads for the whole body. With `no-timeout`, it waits forever.
"""

import contextlib
import http.client
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

PROTOCOL, BUG = [*sys.argv[1:], ""][:2]


class StoreError(Exception):
    """Holds the code of an error that the store has returned."""


class Http:
    def __init__(self) -> None:
        self.connection = http.client.HTTPConnection("store", timeout=None if BUG == "no-timeout" else 3)

    def add(self, order: str) -> None:
        self.send("PUT", order).read()

    def read(self) -> list[str]:
        response, body, reads = self.send("GET", None), b"", 0
        try:
            while piece := response.read1():
                body, reads = body + piece, reads + 1
                if BUG == "few-reads" and reads == 5:
                    return body.decode().split()
            if response.length:
                raise http.client.IncompleteRead(body)
        except (OSError, http.client.HTTPException) as error:
            if f"keeps:{type(error).__name__}" != BUG:
                raise
        response.close()
        return body.decode().split()

    def send(self, method: str, body: str | None) -> http.client.HTTPResponse:
        self.connection.request(method, "/orders", body)
        response = self.connection.getresponse()
        if response.length is None:
            # The library takes the end of the connection for the end of the headers.
            response.close()
            raise http.client.IncompleteRead(b"")
        if response.status != 200:
            response.read()
            raise StoreError(response.status)
        return response


class Redis:
    def __init__(self) -> None:
        import redis

        self.redis, self.connection = redis, redis.Redis("store", socket_timeout=3, single_connection_client=True)

    def add(self, order: str) -> None:
        try:
            self.connection.pipeline().rpush("orders", order).incr("count").execute()
        except self.redis.RedisError as error:
            kinds = {"loading": "LOADING", "read only": "READONLY", "maxmemory": "OOM"}
            raise StoreError(*(code for text, code in kinds.items() if text in str(error))) from error

    def read(self) -> list[str]:
        return [order.decode() for order in self.connection.lrange("orders", 0, -1)]


class Sql:
    def __init__(self) -> None:
        self.connection: Any
        if PROTOCOL == "postgres":
            import psycopg2

            self.connection = psycopg2.connect(host="store", user="postgres", keepalives_idle=3)
            self.connection.isolation_level = "SERIALIZABLE"
        else:
            import pymysql

            self.connection = pymysql.connect(host="store", user="shop", database="shop", read_timeout=3)

    def add(self, order: str) -> None:
        try:
            self.connection.cursor().execute("insert into orders values (%s)", [order])
            self.connection.commit()
        except Exception as error:
            # For a session that has ended, psycopg2 has no code.
            raise StoreError(getattr(error, "pgcode", error.args[0]) or "closed") from error

    def read(self) -> list[str]:
        cursor = self.connection.cursor()
        cursor.execute("select id from orders")
        orders = [order for (order,) in cursor.fetchall()]
        self.connection.commit()
        return orders


class Grpc:
    def __init__(self) -> None:
        import grpc

        self.grpc, self.connection = grpc, grpc.insecure_channel("store:80", [("grpc.dns_enable_srv_queries", 0)])

    def add(self, order: str) -> None:
        try:
            self.connection.unary_unary("/Bank/Add")(order.encode(), timeout=3)
        except self.grpc.RpcError as error:
            raise StoreError(error.code().name) from error

    def read(self) -> list[str]:
        return list(self.connection.unary_unary("/Bank/Read")(b"", timeout=3).decode().split())


class Handler(BaseHTTPRequestHandler):
    store: Any = None

    def do_POST(self) -> None:
        try:
            self.connect().add(self.path[1:])
        except StoreError as error:
            if f"repeats:{error}" == BUG:
                self.connect().add(self.path[1:])
            elif f"gives-up:{error}" == BUG:
                for _ in range(5):
                    time.sleep(2)
                    with contextlib.suppress(StoreError):
                        self.connect().add(self.path[1:])
                        break
            elif f"ignores:{error}" != BUG:
                raise
        self.answer(200, "")

    def do_GET(self) -> None:
        self.answer(200, "".join(f"{order}\n" for order in self.connect().read()))

    def connect(self) -> Any:
        Handler.store = Handler.store or {"http": Http, "redis": Redis, "grpc": Grpc}.get(PROTOCOL, Sql)()
        return Handler.store

    def handle(self) -> None:
        try:
            super().handle()
        except Exception as error:
            store, Handler.store = Handler.store, None
            with contextlib.suppress(Exception):
                store.connection.close()
            with contextlib.suppress(OSError):
                self.answer(502, repr(error))

    def answer(self, status: int, body: str) -> None:
        self.wfile.write(f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


HTTPServer(("", 80), Handler).serve_forever()
