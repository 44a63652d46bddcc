"""Counters in Redis."""

import json

import redis
from server import serve

counters = redis.StrictRedis("redis", socket_timeout=2)


def handle(_method: str, operation: str, body: bytes) -> bytes:
    request = json.loads(body)
    if operation == "count":
        return counters.get(request["key"]) or b"0"
    counters.incrby(request["key"], request["value"])
    return b"null"


serve(handle)
