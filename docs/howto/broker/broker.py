"""A message broker with a journal. The variable BUG selects a mistake in its recovery."""

import json
import os
import socket
import sys
import time
from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

BUG = os.environ.get("BUG", "none")
REDELIVERY_SECONDS = 2


@dataclass
class Stream:
    last_offset: int = 0
    pending: dict[int, int] = field(default_factory=dict)
    due: dict[int, float] = field(default_factory=dict)


streams: dict[str, Stream] = defaultdict(Stream)


def apply(request: dict[str, Any]) -> Any:
    stream, now = streams[request["key"]], time.monotonic()
    if request["op"] == "send":
        stream.last_offset += 1
        stream.pending[stream.last_offset] = request["value"]
        return stream.last_offset
    if request["op"] == "ack":
        for offset in request["offsets"]:
            stream.pending.pop(offset, None)
        return None
    offsets = [it for it in stream.pending if stream.due.get(it, now) <= now]
    stream.due |= dict.fromkeys(offsets, now + REDELIVERY_SECONDS)
    return [{"offset": it, "value": stream.pending[it]} for it in offsets]


def recover(requests: list[dict[str, Any]]) -> None:
    for request in requests:
        if (BUG, request["op"]) != ("forgets-acks", "ack"):
            apply(request)
    for key, stream in streams.items():
        if BUG == "reuses-offsets":
            stream.last_offset = max(stream.pending, default=0)
        elif BUG == "drops-last":
            stream.pending.pop(stream.last_offset, None)
        elif BUG == "repeats-last" and stream.last_offset in stream.pending:
            apply({"op": "send", "key": key, "value": stream.pending[stream.last_offset]})
        elif BUG == "reverses":
            stream.pending = dict(reversed(stream.pending.items()))
        elif BUG == "forgets-timers":
            stream.due = dict.fromkeys(stream.due, float("inf"))
        elif BUG == "skips-ahead":
            stream.due |= {stream.last_offset + it: float("inf") for it in range(1, 1000)}


with open("journal", "a+") as journal:
    journal.seek(0)
    recover([json.loads(line) for line in journal])
    listener = socket.create_server((sys.argv[1], int(sys.argv[2])))
    while True:
        with listener.accept()[0] as connection:
            try:
                if (line := connection.makefile().readline()).endswith("\n"):
                    print(line, end="", file=journal, flush=True)
                    connection.sendall(json.dumps(apply(json.loads(line))).encode() + b"\n")
            except ConnectionError:
                pass
