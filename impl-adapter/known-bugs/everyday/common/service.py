"""JSON over HTTP, and durable state files, for the systems in Python."""

import contextlib
import http.client
import http.server
import json
import os
import socketserver
from collections.abc import Callable
from typing import Any

BUG = os.environ.get("BUG") == "1"

Response = tuple[int, Any]
Handler = Callable[[str, str, Any], Response]


def serve(host: str, port: str, handle: Handler) -> None:
    """Calls `handle(method, path, body)` on a new thread for each request.

    If the handler raises `ConnectionError`, as `call` does, the response has status 504.
    """

    class Connection(http.server.BaseHTTPRequestHandler):
        timeout = 5

        def handle(self) -> None:
            with contextlib.suppress(ConnectionError):  # The caller may have given up.
                super().handle()

        def dispatch(self) -> None:
            length = int(self.headers.get("Content-Length") or -1)
            body = self.rfile.read(max(length, 0))
            if len(body) < length or (not body and self.command in ("PUT", "POST")):
                return  # The caller went away in the middle of its request.
            try:
                status, result = handle(self.command, self.path, json.loads(body or "null"))
            except ConnectionError as error:
                status, result = 504, str(error)
            data = json.dumps(result).encode()
            head = f"HTTP/1.1 {status} -\r\nContent-Length: {len(data)}\r\nConnection: close\r\n\r\n"
            self.wfile.write(head.encode() + data)

        do_GET = do_PUT = do_POST = do_DELETE = dispatch

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        daemon_threads = True
        request_queue_size = 128

    Server((host, int(port)), Connection).serve_forever()


def call(address: str, method: str, path: str, body: Any = None, timeout: float = 0.4) -> Any:
    """Returns the body of a response with status 200, or raises `ConnectionError`.

    A request that raises the error may still take effect.
    """
    connection = http.client.HTTPConnection(address, timeout=timeout)
    try:
        connection.request(method, path, None if method == "GET" else json.dumps(body))
        response = connection.getresponse()
        result = json.loads(response.read())
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise ConnectionError(f"{address}: {error}") from error
    finally:
        connection.close()
    if response.status != 200:
        raise ConnectionError(f"{address}: status {response.status}")
    return result


def sync_directory() -> None:
    directory = os.open(".", os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def load(default: Any) -> Any:
    """Returns the state that `save` stored last, or `default` if there is none."""
    # The previous process may have crashed between the rename and the sync.
    sync_directory()
    try:
        with open("state.json") as file:
            return json.load(file)
    except FileNotFoundError:
        return default


def save(state: Any) -> None:
    """Replaces the state file atomically and durably. Calls must not overlap."""
    with open("state.new", "w") as file:
        file.write(json.dumps(state))
        file.flush()
        os.fsync(file.fileno())
    os.rename("state.new", "state.json")
    sync_directory()
