"""Changes some keys, and compares the events of a watch with these changes."""
from __future__ import annotations

import itertools
import random
import re
from collections.abc import Iterator

from helper_etcd import NODES, PREFIX, NoAnswer, always, call, decode, encode, key, keys_below, reached, revision, stream

# The revision, the name, and the value or None for a delete.
Event = tuple[int, str, str | None]
WATCH_NUMBERS: Iterator[int] = itertools.count()


def has_early_progress(node: str) -> bool:
    """Whether a requested notification can overtake events at this member. etcd has repaired that in 3.4.25 and 3.5.8."""
    version = tuple(map(int, re.findall(r"\d+", call("maintenance/status", {}, node)["version"])[:3]))
    return version < (3, 4, 25) or (3, 5, 0) <= version < (3, 5, 8)


def read_event(event: dict) -> Event:
    pair = event["kv"]
    value = None if event.get("type") == "DELETE" else decode(pair.get("value", ""))
    return int(pair["mod_revision"]), decode(pair["key"])[-1], value


class Watch:
    """A watch of keys that do not exist yet, at one member or at any."""

    def __init__(self, is_live: bool, node: str | None = None) -> None:
        """A live watch gets the changes as they happen, and the other kind reads them from the store."""
        self.node = node
        self.folder: str = f"{next(WATCH_NUMBERS)}/"
        self.wants_previous: bool = random.random() < 0.5
        self.written: list[Event] = []
        self.seen: list[Event] = []
        self.start: int = revision(call("kv/range", {"key": key("a")}, node)) + 1
        # The watch has promised that it has shown all changes up to this revision.
        self.last: int = self.start - 1
        self.answers = self.open(0 if is_live else self.start)
        if is_live:
            self.check(next(self.answers))

    def open(self, start: int) -> Iterator[dict]:
        node = self.node or random.choice(NODES)
        is_early = has_early_progress(node)
        request = {**keys_below(PREFIX + self.folder), "start_revision": start, "prev_kv": self.wants_previous}
        requests = [{"create_request": request}]
        if start == 0 or not is_early:
            requests.append({"progress_request": {}})
        answers = stream("watch", requests, node)
        if start == 0 and is_early:
            # The first of the two answers. No change may happen before the second.
            self.check(next(answers))
        yield from answers

    def value(self, name: str, before: float = float("inf")) -> str | None:
        values = [value for number, other, value in self.written if other == name and number < before]
        return values[-1] if values else None

    def change(self, value: str, deletes: bool) -> None:
        present = [name for name in "abc" if self.value(name) is not None]
        if present and deletes:
            name = random.choice(present)
            changed = revision(call("kv/deleterange", {"key": key(self.folder + name)}))
            return self.written.append((changed, name, None))
        names = random.sample("abc", random.randint(1, 2))
        puts = [{"request_put": {"key": key(self.folder + name), "value": encode(value)}} for name in names]
        changed = revision(call("kv/txn", {"success": puts}))
        self.written += [(changed, name, value) for name in names]

    def follow(self, attempts: int) -> bool:
        """Reads events, and resumes the watch if it breaks or is silent. Returns whether it lacks none that etcd has."""
        while len(self.seen) < len(self.written) and attempts:
            try:
                answer = next(self.answers)
            except NoAnswer:
                attempts -= 1
                self.answers = self.open(self.last + 1)
                continue
            if "compact_revision" in answer:
                reached("a watch is too late for compacted changes")
                return True
            self.check(answer)
        return len(self.seen) >= len(self.written)

    def check(self, answer: dict) -> None:
        if answer.get("created") or answer.get("canceled"):
            return
        events = [read_event(event) for event in answer.get("events", [])]
        revisions, last = [event[0] for event in events], self.last
        self.last = max([last, *revisions] if events else [last, revision(answer)])
        # A change without an answer, if it has happened, has a higher revision than the others.
        newest = self.written[-1][0] if self.written else 0
        self.seen += [event for event in events if event[0] <= newest]
        due = [event for event in self.written if event[0] <= self.last]
        details = {"start": self.start, "written": self.written, "seen": self.seen}
        if not events:
            return always(self.seen == due, "a progress notification follows all changes up to its revision", **details)
        always(revisions == sorted(revisions), "a watch has its events in order", **details)
        always(all(number > last for number in revisions), "a watch repeats no revision", **details)
        always(self.seen == due, "a watch has exactly the changes up to its last revision", **details)
        for event in answer["events"]:
            self.check_previous(event)

    def check_previous(self, event: dict) -> None:
        number, name, _ = read_event(event)
        expected = self.value(name, before=number) if self.wants_previous else None
        found = decode(event["prev_kv"].get("value", "")) if "prev_kv" in event else None
        if found is None and expected is not None:
            # etcd leaves out a value that is compacted, and then this read fails.
            try:
                call("kv/range", {"key": key(self.folder + name), "revision": number - 1})
            except NoAnswer:
                return
        always(found == expected, "an event has the previous value if the watch asks for it", expected=expected, event=event)
