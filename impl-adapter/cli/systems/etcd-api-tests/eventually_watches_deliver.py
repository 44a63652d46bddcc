#!/usr/bin/python3 -S
"""After the faults, each member delivers all changes to a watch. A healthy cluster takes about 10 ms for that."""
import time

from helper_etcd import NODES, PREFIX, NoAnswer, always, call, keys_below
from helper_watch import Watch

# Each attempt waits for a second.
ATTEMPTS: int = 20


def check_member(node: str, is_live: bool) -> None:
    watch = Watch(is_live, node)
    for number in range(8):
        watch.change(str(number), deletes=number % 3 == 2)
    # After this read, the member has the changes itself.
    call("kv/range", keys_below(PREFIX), node)
    has_all = watch.follow(ATTEMPTS)
    always(has_all, "a watch gets all changes after the faults", node=node, written=watch.written, seen=watch.seen)


for node in NODES:
    for is_live in (True, False):
        for _ in range(ATTEMPTS):
            try:
                check_member(node, is_live)
                break
            except NoAnswer as error:
                print("no answer:", error)
                time.sleep(0.5)
        else:
            raise SystemExit("etcd does not answer")
