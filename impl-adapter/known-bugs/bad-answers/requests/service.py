"""A gateway in front of an HTTP store."""

import requests
from server import serve


def handle(method: str, key: str, body: bytes) -> bytes | None:
    response = requests.request(method, f"http://origin:8000/{key}", data=body, timeout=2)
    if response.status_code == 404:
        return None
    response.raise_for_status()
    return response.content


serve(handle)
