"""A leaderless store with majority reads and writes (Attiya, Bar-Noy and Dolev, JACM 1995).

A version is the pair `[counter, value]`, so the value orders concurrent writes with equal counters.
"""

import queue
import sys
import threading
import time
from typing import Any

from service import BUG, Response, call, load, save, serve

node, host, port, members = sys.argv[1:]
peers = [address for number, address in enumerate(members.split(","), 1) if number != int(node)]
lock = threading.Lock()
versions: dict[str, list[Any]] = load({})


def exchange(key: str, offered: list[Any], durable: bool = True) -> list[Any]:
    """Stores the offered version if it is newer, and returns the newest one."""
    with lock:
        if offered > versions.get(key, [0]):
            versions[key] = offered
            if durable:
                save(versions)
        return versions.get(key, [0])


def exchange_with_majority(key: str, offered: list[Any]) -> list[Any]:
    """Calls `exchange` on this node and on at least one of its two peers."""
    responses: queue.Queue[list[Any] | None] = queue.Queue()

    def ask(peer: str) -> None:
        try:
            responses.put(call(peer, "POST", "/exchange", {"key": key, "version": offered}))
        except ConnectionError:
            responses.put(None)

    local = exchange(key, offered)
    for peer in peers:
        threading.Thread(target=ask, args=[peer], daemon=True).start()
    for _ in peers:
        if (remote := responses.get()) is not None:
            return max(local, remote)
    raise ConnectionError("no majority")


def save_periodically() -> None:
    while True:
        time.sleep(2)
        with lock:
            save(versions)


def handle(method: str, path: str, body: Any) -> Response:
    if path == "/exchange":
        # The bug: a peer saves in the background, because the coordinator has the write on disk.
        return 200, exchange(body["key"], body["version"], durable=not BUG)
    key = path.removeprefix("/kv/")
    newest = exchange_with_majority(key, [0])
    if method == "PUT":
        exchange_with_majority(key, [newest[0] + 1, body])
        return 200, None
    if newest == [0]:
        return 200, None
    # Write the version back, so that no later read returns an older one.
    exchange_with_majority(key, newest)
    return 200, newest[1]


if BUG:
    threading.Thread(target=save_periodically, daemon=True).start()
serve(host, port, handle)
