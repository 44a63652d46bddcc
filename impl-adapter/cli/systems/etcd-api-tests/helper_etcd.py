"""A client of etcd's JSON interface, and assertions. Each test has keys that nobody else writes."""
from __future__ import annotations

import json
import os
import random
import socket
import sys
from binascii import a2b_base64, b2a_base64
from collections.abc import Callable, Iterator

NODES: list[str] = os.environ["SCHISM_NODES"].split(",")
NAME: str = os.path.basename(sys.argv[0])
# Two runs of a test can have the same random numbers, but not the same process.
PREFIX: str = f"{NAME}/{os.getpid()}/"
TIMEOUT_SECONDS: float = 1


class NoAnswer(Exception):
    """A request has ended with an error, and may or may not have taken effect."""


def encode(text: str) -> str:
    return b2a_base64(text.encode(), newline=False).decode()


def decode(text: str) -> str:
    return a2b_base64(text).decode()


def key(name: str) -> str:
    return encode(PREFIX + name)


def keys_below(prefix: str) -> dict:
    return {"key": encode(prefix), "range_end": encode(prefix + "~")}


def stream(path: str, requests: list[dict], node: str | None = None) -> Iterator[dict]:
    """Yields the answers of a node, or of a random one. Ends only by raising NoAnswer."""
    host, port = (node or random.choice(NODES)).split(":")
    body = "".join(map(json.dumps, requests))
    try:
        with socket.create_connection((host.encode(), int(port)), TIMEOUT_SECONDS) as connection:
            connection.sendall(f"POST /v3/{path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            for line in connection.makefile("rb"):
                if line.startswith(b"{"):
                    answer = json.loads(line)
                    if "error" in answer or "code" in answer:
                        raise NoAnswer(line.decode().strip())
                    yield answer.get("result", answer)
    except (OSError, ValueError) as error:
        raise NoAnswer(error) from error
    raise NoAnswer("the connection has ended")


def call(path: str, request: dict, node: str | None = None) -> dict:
    return next(stream(path, [request], node))


def revision(answer: dict) -> int:
    return int(answer["header"]["revision"])


def report(kind: str, condition: bool, message: str, details: dict) -> None:
    fields = {"assert_type": kind, "condition": condition, "message": message, "details": details}
    with open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], "a") as file:
        file.write(json.dumps({"antithesis_assert": fields}) + "\n")


def always(condition: bool, message: str, **details: object) -> None:
    report("always", condition, message, details)


def reached(message: str) -> None:
    report("reachability", True, message, {})


def run(test: Callable[[], None]) -> None:
    """Runs a test up to its first request without an answer. After that, it no longer knows its keys."""
    goal = f"{NAME} gets to its end"
    report("sometimes", False, goal, {})
    try:
        test()
        report("sometimes", True, goal, {})
    except NoAnswer as error:
        print("gives up:", error)
