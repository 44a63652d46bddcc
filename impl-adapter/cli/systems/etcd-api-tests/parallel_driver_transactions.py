#!/usr/bin/python3 -S
"""Transactions, deletes and reads of ranges give the answers of a single copy of the data."""
import operator
import random

from helper_etcd import PREFIX, NoAnswer, always, call, decode, encode, key, keys_below, revision, run

# The value, the version and the revisions of each key.
Data = dict[str, dict[str, int]]
FIELDS: dict[str, str] = {"VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision"}
RELATIONS = {"EQUAL": operator.eq, "NOT_EQUAL": operator.ne, "LESS": operator.lt, "GREATER": operator.gt}


def read_pairs(pairs: list[dict]) -> Data:
    def fields(pair: dict) -> dict[str, int]:
        return {"value": int(decode(pair["value"])), **{field: int(pair[field]) for field in FIELDS.values()}}

    return {decode(pair["key"]).removeprefix(PREFIX): fields(pair) for pair in pairs}


def draw_comparison(data: Data) -> tuple[dict, bool]:
    name, relation = random.choice("abc"), random.choice(list(RELATIONS))
    target, field = random.choice([*FIELDS.items(), ("VALUE", "value")])
    actual = data[name][field] if name in data else 0
    # Values are compared as texts, so they have one digit. A missing key has no value to compare.
    other = random.randint(0, 9) if field == "value" else actual + random.randint(0, 1)
    holds = RELATIONS[relation](actual, other) and (name in data or field != "value")
    operand = encode(str(other)) if field == "value" else other
    return {"key": key(name), "target": target, "result": relation, field: operand}, holds


def transact(data: Data, value: int) -> tuple[int, Data]:
    comparison, holds = draw_comparison(data)
    branches = [random.sample("abc", 2) for _ in range(2)]
    success, failure = [
        [
            {"request_put": {"key": key(written), "value": encode(str(value))}},
            {"request_txn": {"success": [{"request_delete_range": {"key": key(deleted)}}]}},
            {"request_range": keys_below(PREFIX)},
        ]
        for written, deleted in branches
    ]
    answer = call("kv/txn", {"compare": [comparison], "success": success, "failure": failure})
    always(answer.get("succeeded", False) == holds, "a transaction takes the right branch", data=data, test=comparison)
    (written, deleted), now = branches[0 if holds else 1], revision(answer)
    old = data.get(written, {"version": 0, "create_revision": now})
    data = {name: pair for name, pair in data.items() if name != deleted}
    data[written] = {**old, "value": value, "version": old["version"] + 1, "mod_revision": now}
    found = read_pairs(answer["responses"][2]["response_range"].get("kvs", []))
    always(found == data, "a transaction reads its own changes", expected=data, found=found)
    return now, data


def check_read(at: int, data: Data) -> None:
    """Reads at this revision, or at the latest one if it is 0."""
    target, field = random.choice([*FIELDS.items(), ("VALUE", "value")])
    request = {**keys_below(PREFIX), "revision": at, "sort_target": target, "sort_order": "DESCEND"}
    found = read_pairs(call("kv/range", request).get("kvs", []))
    order = [pair[field] for pair in found.values()]
    always(found == data, "a read has the data of its revision", revision=at, expected=data, found=found)
    always(order == sorted(order, reverse=True), "a read is sorted", field=field, found=found)


def check_filter(data: Data) -> None:
    """Reads in a transaction that changes nothing."""
    bound, field = random.choice(["min", "max"]), random.choice(["create_revision", "mod_revision"])
    limit = random.choice(list(data.values()))[field]
    request = {"request_range": {**keys_below(PREFIX), f"{bound}_{field}": limit}}
    found = read_pairs(call("kv/txn", {"success": [request]})["responses"][0]["response_range"].get("kvs", []))
    is_within = operator.ge if bound == "min" else operator.le
    expected = {name: pair for name, pair in data.items() if is_within(pair[field], limit)}
    always(found == expected, "a read keeps to its range of revisions", request=request, data=data, found=found)


def test() -> None:
    data: Data = {}
    history: dict[int, Data] = {}
    for value in range(random.randint(1, 6)):
        now, data = transact(data, value)
        always(all(now > earlier for earlier in history), "each change has a higher revision", revision=now)
        history[now] = data
        check_read(0, data)
    check_filter(data)
    try:
        check_read(*random.choice(list(history.items())))
    except NoAnswer as error:
        print("an old revision cannot be read:", error)
    deleted = read_pairs(call("kv/deleterange", {**keys_below(PREFIX), "prev_kv": True}).get("prev_kvs", []))
    always(deleted == data, "a delete returns what it has removed", expected=data, found=deleted)
    check_read(0, {})


run(test)
