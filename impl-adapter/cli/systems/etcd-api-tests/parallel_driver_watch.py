#!/usr/bin/python3 -S
"""A watch shows the changes in order, each once and none missing, also if it is resumed at another node."""
import random
from collections.abc import Iterator

from helper_etcd import PREFIX, NoAnswer, always, call, decode, encode, key, keys_below, reached, revision, run, stream

# The revision, the name, and the value or None for a delete.
Event = tuple[int, str, str | None]


def change(present: set[str], value: str) -> list[Event]:
    if present and random.random() < 0.3:
        name = random.choice(sorted(present))
        present.remove(name)
        return [(revision(call("kv/deleterange", {"key": key(name)})), name, None)]
    names = random.sample("abc", random.randint(1, 2))
    present.update(names)
    puts = [{"request_put": {"key": key(name), "value": encode(value)}} for name in names]
    changed = revision(call("kv/txn", {"success": puts}))
    return [(changed, name, value) for name in names]


def watch(start: int) -> Iterator[dict]:
    request = {**keys_below(PREFIX), "start_revision": start, "prev_kv": random.random() < 0.5}
    return stream("watch", {"create_request": request})


def read_event(event: dict) -> Event:
    pair = event["kv"]
    value = None if event.get("type") == "DELETE" else decode(pair.get("value", ""))
    return int(pair["mod_revision"]), decode(pair["key"]).removeprefix(PREFIX), value


def test() -> None:
    start = revision(call("kv/range", {"key": key("a")})) + 1
    answers = watch(start)
    if random.random() < 0.5:
        # This watch gets the changes as they happen, and the other kind reads them from the store.
        next(answers)
    present: set[str] = set()
    written: list[Event] = []
    try:
        for number in range(random.randint(2, 8)):
            written += change(present, str(number))
    except NoAnswer as error:
        print("the last change has no answer:", error)
    seen: list[Event] = []
    attempts = 4
    while len(seen) < len(written) and attempts:
        try:
            answer = next(answers)
        except NoAnswer:
            attempts -= 1
            answers = watch(seen[-1][0] + 1 if seen else start)
            continue
        if "compact_revision" in answer:
            return reached("a watch is too late for compacted changes")
        events = [read_event(event) for event in answer.get("events", [])]
        revisions = [event[0] for event in events]
        last = seen[-1][0] if seen else start - 1
        # The change without an answer, if it has happened, has a higher revision than the others.
        seen += [event for event in events if event[0] <= written[-1][0]]
        due = [event for event in written if event[0] <= max([last, *revisions])]
        details = {"start": start, "written": written, "seen": seen}
        always(revisions == sorted(revisions), "a watch has its events in order", **details)
        always(all(number > last for number in revisions), "a watch repeats no revision", **details)
        always(seen == due, "a watch has exactly the changes up to its last revision", **details)
    if written and seen == written:
        reached("a watch has shown all changes")


run(test)
