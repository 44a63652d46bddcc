#!/usr/bin/env python3
"""NATS: acknowledged messages are lost despite `sync_interval: always`, if a server loses power after a truncation.

Usage, as root: nats_old_block.py [btrfs|ext4|xfs]
"""

import sys
import time

import machine
from nats_cluster import ask, form, leader, messages, start, stop

WRITES = 3


def show() -> bool:
    machine.mount_disk(sys.argv[1] if sys.argv[1:] else "btrfs")
    form()
    # Each server takes a snapshot when it stops. n1 then has one more entry, which is never committed.
    stop(2, 3)
    assert not ask(1, "s", "uncommitted")
    stop(1)
    machine.shell("umount disk && mount -o loop image disk")
    start(2, 3)
    first = leader(2)
    second = 5 - first
    start(1)
    time.sleep(4)
    machine.kill(f"n{second}")
    acknowledged = messages(first) + sum(bool(ask(first, "s", "later")) for _ in range(WRITES))
    machine.kill(f"n{first}")
    machine.lose_power("n1")
    start(1, second)
    leader(second)
    start(first)
    time.sleep(10)
    left = messages(second)
    print(f"{acknowledged} messages were acknowledged, and the stream has {left}")
    return left < acknowledged


machine.main(show)
