"""A gateway that reads an HTTP store through a mapping of fsspec."""

import fsspec
import requests
from server import serve

ORIGIN = "http://origin:8000/data"
mapping = fsspec.get_mapper(ORIGIN)


def handle(method: str, key: str, body: bytes) -> bytes | None:
    if method == "GET":
        return mapping.get(key)
    requests.put(f"{ORIGIN}/{key}", data=body, timeout=2).raise_for_status()
    return b""


serve(handle)
