"""A durable primary with read replicas, which poll it for changes and forward writes to it."""

import contextlib
import sys
import threading
import time
from typing import Any

from service import BUG, Response, call, load, save, serve

PRIMARY = "primary:8000"
BACKLOG_SIZE = 16


class Primary:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.state = load({"position": 0, "values": {}, "backlog": []})

    def changes_since(self, position: int | None) -> dict[str, Any]:
        state = self.state
        too_old = position is not None and position < state["position"] - len(state["backlog"])
        # The bug: a replica that has fallen behind the backlog gets only the changes that remain.
        if position is None or (too_old and not BUG):
            changes = dict(state["values"])
        else:
            changes = {key: value for number, key, value in state["backlog"] if number > position}
        return {"position": state["position"], "changes": changes}

    def handle(self, method: str, path: str, body: Any) -> Response:
        state = self.state
        with self.lock:
            if path == "/changes":
                return 200, self.changes_since(body["position"])
            key = path.removeprefix("/kv/")
            if method == "GET":
                return 200, state["values"].get(key)
            state["position"] += 1
            state["values"][key] = body
            state["backlog"].append([state["position"], key, body])
            del state["backlog"][:-BACKLOG_SIZE]
            save(state)
            return 200, None


class Replica:
    """Keeps its copy in memory, so it fetches all values after each start."""

    def __init__(self) -> None:
        self.position: int | None = None
        self.values: dict[str, int] = {}
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self) -> None:
        while True:
            with contextlib.suppress(ConnectionError):
                response = call(PRIMARY, "POST", "/changes", {"position": self.position})
                self.values.update(response["changes"])
                self.position = response["position"]
            time.sleep(0.2)

    def handle(self, method: str, path: str, body: Any) -> Response:
        if method == "PUT":
            return 200, call(PRIMARY, "PUT", path, body)
        if self.position is None:
            return 503, "still loading"
        return 200, self.values.get(path.removeprefix("/kv/"))


role, host, port = sys.argv[1:]
serve(host, port, Primary().handle if role == "primary" else Replica().handle)
