#!/usr/bin/python3 -S
"""Each member returns the latest writes right after the leader has handed over, and knows of no alarm."""
import random

from helper_etcd import NODES, PREFIX, always, call, decode, encode, key, keys_below, reached, run


def test() -> None:
    members = call("cluster/member/list", {})["members"]
    for name in "ab":
        call("kv/put", {"key": key(name), "value": encode(name)})
    node = random.choice(NODES)
    status = call("maintenance/status", {}, node)
    if status.get("leader") == status["header"]["member_id"]:
        call("maintenance/transfer-leadership", {"targetID": random.choice(members)["ID"]}, node)
        reached("a leader hands over")
    for node in NODES:
        pairs = call("kv/range", {**keys_below(PREFIX), "sort_order": "DESCEND"}, node).get("kvs", [])
        found = [decode(pair["value"]) for pair in pairs]
        always(found == ["b", "a"], "each member has the latest writes", node=node, found=found)
    alarms = call("maintenance/alarm", {"action": "GET"}).get("alarms", [])
    always(not alarms, "there is no alarm", alarms=alarms)


run(test)
