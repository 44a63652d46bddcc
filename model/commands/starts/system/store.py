"""A key-value store. Each node keeps its data in a log, and needs a majority for each request.

Usage: store.py [--buffered] ID ADDRESS MEMBER...

A request is a line `put KEY VALUE`, `get KEY`, `add KEY AMOUNT` or `count KEY`. Nodes send each other
`keep KEY VERSION VALUE` and `look KEY`. The answer is a line with JSON.
"""
import json
import socket
import socketserver
import sys
import threading

BUFFERED = "--buffered" in sys.argv
node, address, *members = [word for word in sys.argv[1:] if word != "--buffered"]
lock = threading.RLock()
log = open("log", "a+")
log.seek(0)
# The version and the value of each key.
values: dict[str, list[int]] = {key: [int(version), int(value)] for key, version, value in map(str.split, log)}


def parse_address(text: str) -> tuple[str, int]:
    host, port = text.rsplit(":", 1)
    return host, int(port)


def execute_here(operation: str, key: str, *numbers: str) -> list[int]:
    with lock:
        new = [int(number) for number in numbers]
        if operation == "keep" and new > values.get(key, []):
            log.write(f"{key} {new[0]} {new[1]}\n")
            if not BUFFERED:
                log.flush()
            values[key] = new
        return values.get(key, [])


def ask_majority(request: str) -> list[int]:
    """Returns the newest answer."""
    answers = [execute_here(*request.split())]
    for member in members[: int(node) - 1] + members[int(node) :]:
        try:
            with socket.create_connection(parse_address(member), timeout=0.1) as connection:
                connection.sendall(f"{request}\n".encode())
                answers.append(json.loads(connection.makefile("rb").readline()))
        except (OSError, ValueError):
            pass
    if 2 * len(answers) <= len(members):
        raise TimeoutError
    return max(answers)


def add(key: str, amount: int) -> None:
    """A counter has one part for each node, which only that node changes."""
    part = f"{key}@{node}"
    with lock:
        version, total = values.get(part, (0, 0))
        request = f"keep {part} {version + 1} {total + amount}"
        execute_here(*request.split())
    ask_majority(request)


def count(key: str) -> int:
    parts = [ask_majority(f"look {key}@{index + 1}") for index in range(len(members))]
    return sum(part[1] for part in parts if part)


def execute(operation: str, key: str, *numbers: str) -> list[int] | int | None:
    if operation == "add":
        add(key, int(numbers[0]))
        return None
    if operation == "count":
        return count(key)
    if operation not in ("get", "put"):
        return execute_here(operation, key, *numbers)
    version, value = ask_majority(f"look {key}") or (0, None)
    if operation == "get":
        return value
    ask_majority(f"keep {key} {version + 1} {numbers[0]}")
    return None


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        try:
            request = self.rfile.readline().decode()
            if request.endswith("\n"):
                self.wfile.write(json.dumps(execute(*request.split())).encode() + b"\n")
        except OSError:
            pass  # The client then does not know the outcome.


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(parse_address(address), Handler).serve_forever()
