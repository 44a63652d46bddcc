"""Reports to the node `peer` each second. The argument says how, and what a refused connection does to that."""

import asyncio
import os
import socket
import sys
import threading
import time

MODE = sys.argv[1]


def report():
    with socket.create_connection(("peer", 80), 2) as peer:
        peer.recv(9)


def keep_reporting():
    while True:
        if MODE == "thread-with-progress":
            print("\rreporting...", end="", file=sys.stderr, flush=True)
        report()
        time.sleep(1)


def start(work, *arguments):
    thread = threading.Thread(target=work, args=arguments)
    thread.start()
    return thread


def supervise():
    while True:
        start(keep_reporting).join()
        time.sleep(20)


def fork_worker():
    if os.fork() == 0:
        try:
            keep_reporting()
        finally:
            os._exit(1)


def replace_workers():
    while True:
        fork_worker()
        os.wait()
        time.sleep(1)


async def report_in_task():
    while True:
        report()
        await asyncio.sleep(1)


async def start_task():
    asyncio.create_task(report_in_task())
    await asyncio.sleep(99999)


def greet(connection):
    with connection:
        connection.sendall(b"hello")
        if MODE == "strict-peer":
            connection.recv(1)[0]


def serve():
    listener = socket.create_server(("", 80))
    while True:
        start(greet, listener.accept()[0])


def fail_by_itself():
    time.sleep(3)
    {}["session"]


def give_up():
    if os.fork() == 0:
        time.sleep(3)
        os._exit(3)


{
    "thread": lambda: start(keep_reporting),
    "thread-with-progress": lambda: start(keep_reporting),
    "supervised-thread": lambda: start(supervise),
    "worker": fork_worker,
    "replaced-worker": lambda: start(replace_workers),
    "task": lambda: start(asyncio.run, start_task()),
    "giving-up": give_up,
    "unprovoked": lambda: start(fail_by_itself),
}.get(MODE, lambda: None)()
serve()
