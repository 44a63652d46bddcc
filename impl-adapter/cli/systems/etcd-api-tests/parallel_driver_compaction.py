#!/usr/bin/python3 -S
"""A compaction removes only the revisions before its own, and a defragmentation changes no data."""
import random

from helper_etcd import NODES, NoAnswer, always, call, decode, encode, key, revision, run


def read(node: str, at: int = 0) -> list[str]:
    pairs = call("kv/range", {"key": key("a"), "revision": at}, node).get("kvs", [])
    return [decode(pair["value"]) for pair in pairs]


def test() -> None:
    old, new = [revision(call("kv/put", {"key": key("a"), "value": encode(value)})) for value in ("old", "new")]
    node = random.choice(NODES)
    call("kv/compaction", {"revision": new, "physical": random.random() < 0.5})
    try:
        found = read(node, old)
        always(False, "a compacted revision cannot be read", node=node, revision=old, found=found)
    except NoAnswer as error:
        if "has been compacted" in str(error):
            always(True, "a compacted revision cannot be read")
    found = read(node)
    always(found == ["new"], "a compaction keeps the latest value", node=node, found=found)
    if random.random() < 0.5:
        call("maintenance/defragment", {}, node)
        found = read(node)
        always(found == ["new"], "a defragmentation keeps the data", node=node, found=found)


run(test)
