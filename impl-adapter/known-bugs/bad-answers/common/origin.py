"""A correct HTTP store in memory, with conditional writes. `GET /` streams all values as one JSON object."""

import contextlib
import http.server
import itertools
import json
import threading

objects: dict[str, tuple[str, bytes]] = {}
versions = itertools.count(1)
lock = threading.Lock()


class Connection(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):  # The caller may have given up.
            super().handle()

    def respond(self, status: int, etag: str = '""', body: bytes = b"") -> None:
        head = f"HTTP/1.1 {status} -\r\nETag: {etag}\r\nContent-Length: {len(body)}\r\n\r\n"
        self.wfile.write(head.encode() + body)

    def do_GET(self) -> None:
        if self.path == "/":
            with lock:
                body = json.dumps({path[1:]: value.decode() for path, (_, value) in objects.items()}).encode()
            head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
            self.wfile.write(b"%s%x\r\n%s\r\n0\r\n\r\n" % (head, len(body), body))
        elif self.path in objects:
            self.respond(200, *objects[self.path])
        else:
            self.respond(404)

    def do_PUT(self) -> None:
        length = int(self.headers["Content-Length"])
        body = self.rfile.read(length)
        if len(body) < length:
            return
        with lock:
            old = objects[self.path][0] if self.path in objects else None
            is_allowed = self.headers.get("If-Match", old) == old and not (old and "If-None-Match" in self.headers)
            new = f'"{next(versions)}"'
            if is_allowed:
                objects[self.path] = new, body
        self.respond(*((200, new) if is_allowed else (412, '""')))


http.server.ThreadingHTTPServer(("", 8000), Connection).serve_forever()
