"""Durable queues, stored as a checkpoint and a journal of the operations since that checkpoint."""

import json
import os
import sys
import threading
from typing import Any

from service import BUG, Response, load, save, serve, sync_directory

CHECKPOINT_INTERVAL = 20

lock = threading.Lock()
state = load({"sequence": 0, "queues": {}})
journal = open("journal", "ab+")


def apply(record: dict[str, Any]) -> Any:
    state["sequence"] = record["sequence"]
    items = state["queues"].setdefault(record["key"], [])
    if record["op"] == "enqueue":
        items.append(record["value"])
        return None
    if record["op"] == "dequeue":
        return items.pop(0) if items else None
    return state["queues"].pop(record["key"])


def truncate_journal(length: int) -> None:
    journal.truncate(length)
    journal.seek(length)
    os.fsync(journal.fileno())


def recover() -> None:
    journal.seek(0)
    data = journal.read()
    complete = data[: data.rfind(b"\n") + 1]
    for line in complete.splitlines():
        record = json.loads(line)
        # The bug: recovery assumes that the journal has no records that the checkpoint includes.
        if BUG or record["sequence"] > state["sequence"]:
            apply(record)
    truncate_journal(len(complete))
    sync_directory()


def handle(method: str, path: str, body: Any) -> Response:
    if body["op"] not in ("enqueue", "dequeue", "drain"):
        return 400, "unknown operation"
    with lock:
        record = {name: body.get(name) for name in ("op", "key", "value")}
        record["sequence"] = state["sequence"] + 1
        journal.write(json.dumps(record).encode() + b"\n")
        journal.flush()
        os.fsync(journal.fileno())
        result = apply(record)
        if state["sequence"] % CHECKPOINT_INTERVAL == 0:
            save(state)
            truncate_journal(0)
        return 200, result


recover()
serve(sys.argv[1], sys.argv[2], handle)
