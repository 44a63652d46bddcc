"""A key-value store over HTTP, and a proxy for it. The first argument names the role, and the others its bugs."""

import http.client
import os
import select
import socket
import sys
import threading
import time

role, *bugs = sys.argv[1:]
values: dict[str, str] = {}
changed: set[str] = set()
lock = threading.Lock()


def load(name: str) -> None:
    with open(name) as file:
        for line in file:
            if line.endswith("\n"):
                key, value = line.split()[-2:]
                values[key] = value
                changed.update([key] if name == "journal" else [])
            elif "strict" in bugs and line.strip():
                sys.exit("a record has no value")


def store(key: str, value: str) -> None:
    parts = [f"{key} ", f"{value}\n"] if "two-writes" in bugs else [f"{key} {value}\n"]
    if "long-record" in bugs:
        parts = [" "] * 12 + [f"{key} ", f"{value}\n"] + [" "] * 12
    size = os.fstat(journal).st_size
    for part in parts:
        if os.write(journal, part.encode()) < len(part):
            os.ftruncate(journal, size)
            raise OSError("the write was cut short")
    values[key] = value
    changed.add(key)


def save_changes() -> None:
    """Moves the keys that have changed from the journal into a file of their own."""
    keys = sorted(changed)
    if "forgets-changes" in bugs:
        changed.clear()
    if "empties-first" in bugs:
        os.ftruncate(journal, 0)
    with open("next", "w") as file:
        file.writelines(f"{key} {values[key]}\n" for key in keys)
    os.rename("next", f"saved-{len(os.listdir()):04}")
    changed.clear()
    os.ftruncate(journal, 0)


def save_periodically() -> None:
    while True:
        time.sleep(10)
        with lock:
            try:
                if changed:
                    save_changes()
            except OSError as error:
                print("cannot save:", error, flush=True)


def forward(method: str, key: str, value: str) -> str:
    """Keeps one connection open, and gives up on a response after 30 s."""
    for attempt in range(3):
        try:
            if upstream.sock and select.select([upstream.sock], [], [], 0)[0]:
                upstream.close()
            is_reused = upstream.sock is not None
            upstream.request(method, f"/{key}", value)
            response = upstream.getresponse().read().decode()
            if "third-attempt" in bugs and attempt == 2:
                os.abort()
            return response
        except OSError as error:
            upstream.close()
            if "impatient" in bugs and isinstance(error, TimeoutError):
                os.abort()
            if "trusts-idle" in bugs and is_reused and isinstance(error, ConnectionError):
                os.abort()
    raise ConnectionError


def serve(link: socket.socket) -> None:
    link.settimeout(5)
    try:
        with link, link.makefile() as stream:
            while line := stream.readline():
                method, path, _ = line.split()
                headers = dict(it.lower().split(":", 1) for it in iter(stream.readline, "\n"))
                value = stream.read(int(headers.get("content-length", 0)))
                with lock:
                    if role == "proxy":
                        body = forward(method, path[1:], value)
                    else:
                        if method == "PUT":
                            store(path[1:], value)
                        body = values.get(path[1:], "")
                link.sendall(f"HTTP/1.1 200 OK\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())
    except (OSError, ValueError):
        pass


upstream = http.client.HTTPConnection("store", 80, timeout=30)
journal = os.open("journal", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
for name in [*sorted(it for it in os.listdir() if it.startswith("saved-")), "journal"]:
    load(name)
if "periodic" in bugs:
    threading.Thread(target=save_periodically).start()
listener = socket.create_server(("", 80))
while True:
    threading.Thread(target=serve, args=listener.accept()[:1]).start()
