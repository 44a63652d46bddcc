#!/usr/bin/env python3
"""InfluxDB: if a write races with a delete, queries miss the point, but a restart brings it back.

The race is not forced: two clients send their requests at the same time, each time for a new measurement.
"""

import json
import signal
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import machine

RACES = 100
CONFIGURATION = """
reporting-disabled = true
[meta]
dir = "meta"
[data]
dir = "data"
wal-dir = "wal"
[http]
bind-address = "127.0.0.1:8086"
"""


def start() -> None:
    machine.start("n1", "influxd run -config influxdb.conf")
    machine.wait_for(lambda: "Listening for signals" in machine.log("n1"))


def post(path: str, body: str) -> bytes:
    with urllib.request.urlopen(f"http://127.0.0.1:8086/{path}?db=db", body.encode(), timeout=10) as response:
        return response.read()


def query(statement: str) -> list[dict]:
    result = json.loads(post("query", f"q={statement}"))["results"][0]
    assert "error" not in result, result
    return result.get("series", [])


def visible_points() -> set[int]:
    return {number for number in range(RACES) if query(f"SELECT value FROM m{number}")}


def show() -> bool:
    Path("influxdb.conf").write_text(CONFIGURATION)
    start()
    query("CREATE DATABASE db")
    post("write", "other value=1 1")
    with ThreadPoolExecutor() as clients:
        for number in range(RACES):
            write = clients.submit(post, "write", f"m{number} value=1 1")
            delete = clients.submit(query, f"DELETE FROM m{number}")
            write.result()
            delete.result()
    before = visible_points()
    machine.kill("n1", number=signal.SIGTERM)
    start()
    returned = visible_points() - before
    print(f"{RACES - len(before)} of {RACES} points were deleted, and {len(returned)} are back after a restart")
    return bool(returned)


machine.main(show)
