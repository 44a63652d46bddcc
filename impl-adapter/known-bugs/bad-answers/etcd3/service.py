"""A configuration service that writes to etcd, and reads from a copy that a watch keeps current."""

import threading
import time

import etcd3
from server import serve

etcd = etcd3.client("etcd", timeout=2)
settings: dict[bytes, bytes] = {}


def follow() -> None:
    while True:
        try:
            events, cancel = etcd.watch_prefix("/")
            try:
                settings.update((metadata.key, value) for value, metadata in etcd.get_prefix("/"))
                for event in events:
                    settings[event.key] = event.value
            finally:
                cancel()
        except Exception as error:
            print("watching again after", repr(error), flush=True)
        time.sleep(1)


def handle(method: str, key: str, body: bytes) -> bytes | None:
    if method == "GET":
        return settings.get(f"/{key}".encode())
    etcd.put(f"/{key}", body)
    return b""


threading.Thread(target=follow, daemon=True).start()
serve(handle)
