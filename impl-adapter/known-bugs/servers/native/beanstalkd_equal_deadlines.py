#!/usr/bin/env python3
"""beanstalkd: the server crashes after workers whose jobs have the same deadline disconnect.

When one worker releases many jobs, some of the waiting workers get theirs in the same microsecond.
"""

import socket
import time
from contextlib import suppress

import machine

WORKERS = 50


def connect(commands: bytes) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", 11300), timeout=5)
    connection.sendall(commands)
    time.sleep(0.005)
    return connection


def hand_over_jobs() -> None:
    with connect(b"put 0 0 3 1\r\nx\r\nreserve\r\n" * WORKERS):
        time.sleep(0.2)
        workers = [connect(b"reserve\r\n") for _ in range(WORKERS)]
    time.sleep(0.2)
    for worker in workers[::2]:
        worker.recv(9999)
        worker.close()
        time.sleep(0.005)
    # New jobs reuse the memory of the closed connections, and the deadlines pass.
    with connect(b"put 0 0 3 600\r\n%s\r\n" % bytes(600) * WORKERS):
        time.sleep(3.5)


def show() -> bool:
    for attempt in range(1, 11):
        machine.start("n1", "beanstalkd -l 127.0.0.1")
        machine.wait_for(lambda: ":11300" in machine.shell("ss -ltn"))
        with suppress(OSError):
            hand_over_jobs()
        time.sleep(0.5)
        if machine.has_ended("n1"):
            print(f"in attempt {attempt}, the server ended with the status {machine.servers['n1'].returncode}")
            return True
        machine.kill("n1")
    return False


machine.main(show)
