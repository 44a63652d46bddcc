#!/usr/bin/python3 -S
"""The keys of a lease stay for its time to live, and vanish together when it expires or is revoked."""
import random
import time

from helper_etcd import PREFIX, always, call, encode, key, keys_below, reached, run

TTL_SECONDS: int = 1


def count_keys(began: float) -> int:
    count = int(call("kv/range", {**keys_below(PREFIX), "count_only": True}).get("count", 0))
    age = time.monotonic() - began
    always(count in (0, 2), "the keys of a lease vanish together", count=count)
    always(count > 0 or age >= TTL_SECONDS, "a lease lasts for its time to live", seconds=age)
    return count


def test() -> None:
    began = time.monotonic()
    lease = call("lease/grant", {"TTL": TTL_SECONDS})["ID"]
    puts = [{"request_put": {"key": key(name), "value": encode("x"), "lease": lease}} for name in "ab"]
    call("kv/txn", {"success": puts})
    count_keys(began)
    # These three are not linearizable, so their answers may be old.
    call("lease/keepalive", {"ID": lease})
    call("lease/timetolive", {"ID": lease, "keys": True})
    call("lease/leases", {})
    if random.random() < 0.7:
        call("lease/revoke", {"ID": lease})
        left = call("kv/range", keys_below(PREFIX)).get("kvs", [])
        return always(not left, "a revoked lease has no keys", left=left)
    for _ in range(8):
        time.sleep(TTL_SECONDS / 4)
        if count_keys(began) == 0:
            return reached("a lease expires")


run(test)
