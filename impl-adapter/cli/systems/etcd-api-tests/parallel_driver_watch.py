#!/usr/bin/python3 -S
"""A watch shows the changes in order, each once and none missing, also if it is resumed at another node."""
import random

from helper_etcd import NoAnswer, reached, run
from helper_watch import Watch


def test() -> None:
    watch = Watch(is_live=random.random() < 0.5)
    try:
        for number in range(random.randint(2, 8)):
            watch.change(str(number), deletes=random.random() < 0.3)
    except NoAnswer as error:
        print("the last change has no answer:", error)
    # During faults, etcd promises no event in any time.
    watch.follow(attempts=4)
    if watch.written and watch.seen == watch.written:
        reached("a watch has shown all changes")


run(test)
