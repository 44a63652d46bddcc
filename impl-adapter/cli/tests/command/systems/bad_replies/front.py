"""front.py FORM [ERROR]: keeps values in the Redis server `store`, and takes that error of a write for a success.

FORM is `script` or `pipeline`. It serves the client `http`.
"""

import socket
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

FORM, IGNORED = [*sys.argv[1:], "none"][:2]


def ask(*commands: list[str]) -> str:
    """Returns the last line of the last response."""
    lines = []
    for words in commands:
        lines += [f"*{len(words)}", *(f"${len(word)}\r\n{word}" for word in words)]
    with socket.create_connection(("store", 6379), 0.3) as connection, connection.makefile() as responses:
        connection.sendall("\r\n".join([*lines, ""]).encode())
        for _ in commands:
            line = responses.readline()
            if line.startswith("$") and line != "$-1\n":
                line = responses.readline()
    if not line.endswith("\n"):
        raise ConnectionError
    return line.strip()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        value = ask(["EVAL", "return redis.call('get', KEYS[1])", "1", self.path])
        self.answer(404 if value == "$-1" else 500 if value.startswith("-") else 200, value)

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if FORM == "script":
            result = ask(["EVAL", "return redis.call('set', KEYS[1], ARGV[1])", "1", self.path, value])
        else:
            result = ask(["INCR", "writes"], ["SET", self.path, value])
        self.answer(200 if result.startswith(("+OK", f"-{IGNORED}")) else 500, "")

    def answer(self, status: int, body: str) -> None:
        self.wfile.write(f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


HTTPServer(("", 80), Handler).serve_forever()
