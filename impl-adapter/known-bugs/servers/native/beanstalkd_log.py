#!/usr/bin/env python3
"""beanstalkd: four bugs of its write-ahead log. This needs strace, and one of these arguments:

torn    A server that is killed before it writes the body of a job delivers that job with a body of zeros.
error   After one failed write, the server acknowledges further jobs without logging them.
hang    After one failed write, version 1.13 loops forever when a worker asks for a job.
move    A server that is killed during a compaction loses the job that it was moving to the newest file.
"""

import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

import machine

PUT = b"put 0 0 5 5\r\nhello\r\n"


def start(fault: str = "", call: str = "write") -> None:
    # Two writes create the file. A job takes four, of which the last has its body.
    wrapper = f"strace -o /dev/null -P $PWD/binlog.1 -e inject={call}:{fault}" if fault else ""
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


def show_hang() -> bool:
    start("error=EIO:when=3")
    put, job, tubes = ask(PUT), ask(b"reserve-with-timeout 0\r\n"), ask(b"list-tubes\r\n")
    repeats = machine.log("n1").count("job not ready")
    print(f"a put got {put!r}, the next requests got {job!r} and {tubes!r}, and a warning was logged {repeats} times")
    return not tubes and repeats > 100


def show_lost_move() -> bool:
    # The server waits after it has removed its first file.
    start("delay_exit=60s", "unlink")
    put = ask(PUT)
    for number in range(2, 20):
        ask(b"put 0 0 5 2000\r\n%s\r\ndelete %d\r\n" % (bytes(2000), number))
        if not Path("binlog.1").exists():
            break
    machine.kill("n1")
    start()
    job = ask(b"peek 1\r\n")
    print(f"the first put got {put!r}; after the restart, job 1 is {job!r}")
    return put == b"INSERTED 1\r\n" and job == b"NOT_FOUND\r\n"


BUGS = {"torn": show_torn_job, "error": show_lost_job, "hang": show_hang, "move": show_lost_move}
if len(sys.argv) != 2 or sys.argv[1] not in BUGS:
    sys.exit(__doc__)
machine.main(BUGS[sys.argv[1]])
