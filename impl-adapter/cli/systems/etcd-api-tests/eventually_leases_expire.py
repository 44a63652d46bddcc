#!/usr/bin/python3 -S
"""After the faults, each lease that nobody renews expires, and its keys vanish."""
import time

from helper_etcd import NoAnswer, always, call, decode, keys_below

# A new leader renews all leases, so this is much longer than their time to live.
LIMIT_SECONDS: int = 20

left: list[str] = []
for _ in range(2 * LIMIT_SECONDS):
    try:
        pairs = call("kv/range", keys_below("parallel_driver_lease.py/")).get("kvs", [])
        left = [decode(pair["key"]) for pair in pairs]
        if not left:
            break
    except NoAnswer as error:
        print("no answer:", error)
        left = []
    time.sleep(0.5)
else:
    if not left:
        raise SystemExit("etcd does not answer")
always(not left, "each lease expires", left=left)
