"""Workers write to a store while they hold a lock of redis-py. With FENCE=no, the store ignores their tokens."""

import contextlib
import json
import os
import sys
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer

import redis

LEASE_SECONDS = 0.2
FACTS = os.open(os.environ.get("SCHISM_FACTS", os.devnull), os.O_WRONLY | os.O_APPEND)


def report(fact: str, **fields: object) -> None:
    os.write(FACTS, json.dumps({"fact": fact, **fields}).encode() + b"\n")


class Handler(BaseHTTPRequestHandler):
    def read_body(self) -> bytes:
        return self.rfile.read(int(self.headers["Content-Length"]))

    def respond(self, status: int, body: bytes = b"") -> None:
        # The client may have given up.
        with contextlib.suppress(OSError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)


class Store(Handler):
    values: dict[str, bytes] = {}
    highest_token = 0
    writes = 0

    def do_GET(self) -> None:
        self.respond(200, Store.values.get(self.path, b""))

    def do_PUT(self) -> None:
        value, token = self.read_body(), int(self.headers["Token"])
        if token < Store.highest_token and os.environ["FENCE"] == "yes":
            return self.respond(409)
        Store.highest_token = max(Store.highest_token, token)
        Store.values[self.path] = value
        Store.writes += 1
        report("accepted", slot=Store.writes, epoch=token, value=value.decode())
        self.respond(200)


class Worker(Handler):
    locks = redis.Redis("locks", socket_timeout=1)

    def call_store(self, body: bytes | None = None, token: int = 0) -> None:
        try:
            with contextlib.closing(HTTPConnection("store", 8080, timeout=1)) as store:
                store.request(self.command, self.path, body, {"Token": str(token)})
                response = store.getresponse()
                self.respond(response.status, response.read())
        except OSError:
            self.respond(503)

    def do_GET(self) -> None:
        self.call_store()

    def do_PUT(self) -> None:
        value = self.read_body()
        # The lease may begin at any time after the request for it.
        until_us = int((time.time() + LEASE_SECONDS) * 1e6)
        # Without an answer, the client does not know whether its write took effect.
        with contextlib.suppress(redis.RedisError):
            with self.locks.lock("lock", timeout=LEASE_SECONDS, sleep=0.02, blocking_timeout=0.2):
                token = self.locks.incr("token")
                report("owns", token=token, until_us=until_us)
                time.sleep(0.02)  # The work that needs the lock.
                self.call_store(value, token)
                report("released")


report("exact")
HTTPServer(("", 8080), Store if sys.argv[1] == "store" else Worker).serve_forever()
