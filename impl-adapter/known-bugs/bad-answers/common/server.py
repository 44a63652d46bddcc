"""The HTTP server of the services in Python."""

import contextlib
import http.server
from collections.abc import Callable


def serve(handle: Callable[[str, str, bytes], bytes | None]) -> None:
    """Calls `handle(method, name, body)` on a new thread for each request to port 8000.

    The status is 404 if it returns `None`, and 500 if it raises an exception.
    """

    class Connection(http.server.BaseHTTPRequestHandler):
        def dispatch(self) -> None:
            length = int(self.headers.get("Content-Length", 0))
            body = self.rfile.read(length)
            if len(body) < length:
                return
            try:
                result = handle(self.command, self.path[1:], body)
                status, data = (404, b"") if result is None else (200, result)
            except Exception as error:
                status, data = 500, repr(error).encode()
            with contextlib.suppress(ConnectionError):  # The caller may have given up.
                self.wfile.write(b"HTTP/1.0 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(data), data))

        do_GET = do_PUT = do_POST = dispatch

    http.server.ThreadingHTTPServer(("", 8000), Connection).serve_forever()
