"""A last-writer-wins map over HTTP. Usage: map.py ID PORT PEER_URL...

It sends its state to each peer every INTERVAL seconds. With BUG=sends-once, it sends each write only once.
"""

import contextlib
import json
import os
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# The Lamport time, the writer and the value of each key. An empty value is a tombstone.
versions: dict[str, tuple[int, str, str]] = {}
EMPTY = (0, "", "")
lock = threading.Lock()
unsent: set[str] = set()


class Replica(BaseHTTPRequestHandler):
    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        with lock:
            clock, _, value = versions.get(self.path, EMPTY)
            if self.command == "POST":
                for key, version in json.loads(body or "{}").items():
                    versions[key] = max(tuple(version), versions.get(key, EMPTY))
            elif self.command != "GET":
                versions[self.path] = (clock + 1, sys.argv[1], body)
                unsent.add(self.path)
        with contextlib.suppress(OSError):
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(value.encode() if self.command == "GET" else b"")

    do_GET = do_PUT = do_DELETE = do_POST = serve


def gossip() -> None:
    while True:
        time.sleep(float(os.environ["INTERVAL"]))
        with lock:
            keys = unsent if os.environ.get("BUG") == "sends-once" else set(versions)
            state = json.dumps({key: versions[key] for key in sorted(keys)}).encode()
            unsent.clear()
        for peer in sys.argv[3:]:
            with contextlib.suppress(OSError):
                urllib.request.urlopen(peer, state, timeout=0.2).close()


threading.Thread(target=gossip, daemon=True).start()
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Replica).serve_forever()
