#!/usr/bin/env python3
"""PostgreSQL: a kill between the creation of `postmaster.pid` and its first write stops all later starts.

Usage, as root and with strace: postgres_empty_lock_file.py

The server runs as the user `postgres`. PATH needs the folder of `initdb`.
"""

from pathlib import Path

import machine

AS_USER = "setpriv --reuid postgres --regid postgres --clear-groups"


def start(wrapper: str = "") -> None:
    """Returns when the server accepts connections, or has ended."""
    machine.start("n1", f"{wrapper} {AS_USER} postgres -D data -h 127.0.0.1 -k ''")
    machine.wait_for(lambda: machine.has_ended("n1") or "accepting" in machine.attempt("pg_isready -h 127.0.0.1"))


def show() -> bool:
    machine.shell(f"mkdir data && chown postgres data && {AS_USER} initdb --no-sync -A trust -D data")
    start(f"strace -f -o /dev/null -P {Path.cwd()}/data/postmaster.pid -e inject=write:signal=KILL")
    machine.kill("n1")
    start()
    print(machine.log("n1"), end="")
    return machine.has_ended("n1") and 'lock file "postmaster.pid" is empty' in machine.log("n1")


machine.main(show)
