"""A lock with fencing tokens, and a register that refuses writes with old tokens.

Usage: server.py HOST PORT. A request is a line with JSON, and so is its answer.
"""
import json
import os
import socketserver
import sys
import time

# The planted bug: the last token reaches the disk only together with a write.
BUG = os.environ.get("BUG") == "1"
LEASE_SECONDS = 0.02

state = {"token": 0, "fence": 0, "value": None}
if os.path.exists("state"):
    with open("state") as saved:
        state = json.load(saved)
holder, expires = None, 0.0


def save() -> None:
    with open("state.new", "w") as file:
        json.dump(state, file)
    os.replace("state.new", "state")


def acquire(owner: str) -> int | bool:
    global holder, expires
    if owner != holder and time.monotonic() < expires:
        return False
    holder, expires = owner, time.monotonic() + LEASE_SECONDS
    state["token"] += 1
    if not BUG:
        save()
    print(f"granted token {state['token']} to {owner}", flush=True)
    return state["token"]


def write(token: int, value: int) -> bool:
    if token < state["fence"]:
        return False
    state.update(fence=token, value=value)
    save()
    print(f"stored {value} with token {token}", flush=True)
    return True


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        line = self.rfile.readline()
        if not line.endswith(b"\n"):
            return
        request = json.loads(line)
        if request["op"] == "acquire":
            result = acquire(request["owner"])
        elif request["op"] == "write":
            result = write(request["token"], request["value"])
        else:
            result = state["value"]
        self.wfile.write(json.dumps(result).encode() + b"\n")


socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
