#!/usr/bin/env python3
"""beanstalkd: two bugs of its write-ahead log. This needs strace, and one of these arguments:

torn    A server that is killed before it writes the body of a job delivers that job with a body of zeros.
error   After one failed write, the server acknowledges further jobs without logging them.
"""

import socket
import sys
import time
from contextlib import suppress

import machine

PUT = b"put 0 0 5 5\r\nhello\r\n"


def start(fault: str = "") -> None:
    # Two writes create the file. A job takes four, of which the last has its body.
    wrapper = f"strace -o /dev/null -P $PWD/binlog.1 -e inject=write:{fault}" if fault else ""
    machine.wait_for(lambda: ":11300" not in machine.shell("ss -ltn"))
    machine.start("n1", f"{wrapper} beanstalkd -l 127.0.0.1 -b $PWD -f0 -s 4096")
    machine.wait_for(lambda: ":11300" in machine.shell("ss -ltn"))


def ask(command: bytes) -> bytes:
    with suppress(OSError), socket.create_connection(("127.0.0.1", 11300), timeout=5) as connection:
        connection.sendall(command)
        time.sleep(0.2)
        return connection.recv(999)
    return b""


def show_torn_job() -> bool:
    start("signal=KILL:when=6")
    ask(PUT)
    machine.kill("n1")
    start()
    job = ask(b"reserve-with-timeout 0\r\n")
    print(f"after the restart, a worker gets {job!r}")
    return job == b"RESERVED 1 5\r\n" + bytes(7)


def show_lost_job() -> bool:
    start("error=EIO:when=3")
    first, second = ask(PUT), ask(PUT)
    machine.kill("n1")
    start()
    job = ask(b"peek 2\r\n")
    print(f"two puts got {first!r} and {second!r}; after the restart, job 2 is {job!r}")
    return second == b"INSERTED 2\r\n" and job == b"NOT_FOUND\r\n"


if sys.argv[1:] not in (["torn"], ["error"]):
    sys.exit(__doc__)
machine.main(show_torn_job if sys.argv[1] == "torn" else show_lost_job)
