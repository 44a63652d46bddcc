"""A durable origin server, and caches that revalidate their copy with its ETag on every read."""

import sys
import threading
from typing import Any

from service import BUG, Response, call, load, save, serve

ORIGIN = "origin:8000"


class Origin:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.state = load({"starts": 0, "values": {}})
        self.state["starts"] += 1
        save(self.state)
        self.revisions: dict[str, int] = {}

    def etag(self, key: str) -> str:
        revision = self.revisions.get(key, 0)
        if BUG:
            # The bug: revisions begin at 0 after each start, so an old ETag can match a new value.
            return str(revision)
        return f"{self.state['starts']}-{revision}"

    def handle(self, method: str, path: str, body: Any) -> Response:
        key = body["key"]
        with self.lock:
            if path == "/write":
                self.state["values"][key] = body["value"]
                self.revisions[key] = self.revisions.get(key, 0) + 1
                save(self.state)
                return 200, None
            if body["etag"] == self.etag(key):
                return 200, "not modified"
            return 200, {"etag": self.etag(key), "value": self.state["values"].get(key)}


class Cache:
    def __init__(self) -> None:
        self.entries: dict[str, dict[str, Any]] = {}

    def handle(self, method: str, path: str, body: Any) -> Response:
        key = path.removeprefix("/kv/")
        if method == "PUT":
            self.entries.pop(key, None)
            return 200, call(ORIGIN, "POST", "/write", {"key": key, "value": body})
        entry = self.entries.get(key, {"etag": None})
        response = call(ORIGIN, "POST", "/read", {"key": key, "etag": entry["etag"]})
        if response != "not modified":
            entry = self.entries[key] = response
        return 200, entry["value"]


role, host, port = sys.argv[1:]
serve(host, port, Origin().handle if role == "origin" else Cache().handle)
