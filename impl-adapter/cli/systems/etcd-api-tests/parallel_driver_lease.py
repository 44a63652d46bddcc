#!/usr/bin/python3 -S
"""The keys of a lease stay for its time to live, which a keep-alive renews. They vanish together when it ends."""
import random
import time

from helper_etcd import PREFIX, NoAnswer, always, call, encode, key, keys_below, reached, run

TTL_SECONDS: int = 1


class Lease:
    def __init__(self) -> None:
        began = time.monotonic()
        answer = call("lease/grant", {"TTL": TTL_SECONDS})
        self.id: str = answer["ID"]
        self.granted_until: float = began + int(answer["TTL"])
        # By term: a keep-alive does not pass through Raft, so the next leader may not know of it.
        self.renewed_until: dict[str, float] = {}

    def read(self, is_missing: bool = False) -> tuple[int, str]:
        """The number of keys, and the term. `is_missing` says that etcd has not found the lease just before."""
        answer = call("kv/range", {**keys_below(PREFIX), "count_only": True})
        count, term, now = int(answer.get("count", 0)), answer["header"]["raft_term"], time.monotonic()
        always(count in (0, 2), "the keys of a lease vanish together", count=count)
        always(not is_missing or count == 0, "a lease with keys is found")
        left = self.granted_until - now
        always(count > 0 or left <= 0, "a lease lasts for its time to live", seconds_left=left)
        left = self.renewed_until.get(term, now) - now
        always(count > 0 or left <= 0, "a keep-alive renews a lease", seconds_left=left)
        return count, term

    def is_found(self, path: str, request: dict) -> bool:
        """Sends a request that passes through Raft, so that an error about the lease is a sure answer."""
        try:
            call(path, request)
            return True
        except NoAnswer as error:
            if "lease not found" not in str(error):
                raise
        self.read(is_missing=True)
        return False

    def put(self) -> bool:
        puts = [{"request_put": {"key": key(name), "value": encode("x"), "lease": self.id}} for name in "ab"]
        return self.is_found("kv/txn", {"success": puts})

    def keep_alive(self) -> None:
        began = time.monotonic()
        answer = call("lease/keepalive", {"ID": self.id})
        seconds, its_term = int(answer.get("TTL", 0)), answer["header"]["raft_term"]
        if seconds > 0:
            self.renewed_until[its_term] = began + seconds
        count, term = self.read()
        always(seconds > 0 or count == 0 or term != its_term, "a keep-alive finds a lease with keys", answer=answer)


def test() -> None:
    lease = Lease()
    if not lease.put():
        return
    lease.keep_alive()
    # These two are not linearizable, so their answers may be old.
    call("lease/timetolive", {"ID": lease.id, "keys": True})
    call("lease/leases", {})
    # etcd looks for expired leases twice a second, so this outlasts one that was not renewed.
    for _ in range(random.choice([0, 0, 5])):
        time.sleep(TTL_SECONDS / 3)
        lease.keep_alive()
    if random.random() < 0.7:
        lease.is_found("lease/revoke", {"ID": lease.id})
        left = call("kv/range", keys_below(PREFIX)).get("kvs", [])
        always(not left, "a revoked lease has no keys", left=left)
        lease.granted_until, lease.renewed_until = 0, {}
        return always(not lease.put(), "a revoked lease takes no keys")
    for _ in range(8):
        time.sleep(TTL_SECONDS / 4)
        if lease.read()[0] == 0:
            return reached("a lease expires")


run(test)
