"""Takes orders, and shows them. The bug: their numbers come from Redis, which forgets them in a crash.

With NUMBERS=postgres, the database counts.
"""

import os
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2
import redis


def query(text: str, *values: object) -> object:
    with closing(psycopg2.connect(host="db", user="postgres", connect_timeout=2)) as db, db, db.cursor() as cursor:
        cursor.execute(text, values)
        return (cursor.fetchone() or [None])[0]


def next_number() -> object:
    if os.environ["NUMBERS"] == "postgres":
        return query("SELECT nextval('numbers')")
    return redis.Redis("cache", socket_timeout=2).incr("numbers")


class Orders(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        store = "INSERT INTO orders VALUES (%s, %s) ON CONFLICT (number) DO UPDATE SET item = excluded.item RETURNING number"
        self.answer(query(store, next_number(), self.path[1:]))

    def do_GET(self) -> None:
        self.answer(query("SELECT item FROM orders WHERE number = %s", int(self.path[1:])))

    def answer(self, value: object) -> None:
        body = str(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


query("CREATE SEQUENCE IF NOT EXISTS numbers; CREATE TABLE IF NOT EXISTS orders (number int PRIMARY KEY, item text); SELECT 1")
ThreadingHTTPServer(("", 8000), Orders).serve_forever()
