#!/usr/bin/env python3
"""NATS: two of three servers elect no leader, if the leader crashes while one of them catches up."""

import time

import machine
from nats_cluster import ask, form, start, stop


def show() -> bool:
    form()
    machine.kill("n2")
    assert all(ask(1, "s", "missed by n2") for _ in range(10))
    # n1 takes a snapshot when it stops, and will send that to n2.
    stop(1)
    machine.kill("n3")
    start(1, 2)
    machine.wait_for(lambda: ask(1, "s", "missed by n3"))
    machine.kill("n1")
    start(3)
    since = time.monotonic()
    while time.monotonic() < since + 100:
        if ask(2, "s", "later") or ask(3, "s", "later"):
            print(f"a write succeeds after {time.monotonic() - since:.0f} s")
            return False
        time.sleep(1)
    print("n2 and n3 take no write for 100 s")
    return True


machine.main(show)
