#!/usr/bin/env python3
"""Valkey: after the repair of a torn transaction, the next restart drops synced writes.

The script itself cuts the log, in place of a power loss.
"""

import os
from pathlib import Path

import machine


def restart() -> None:
    machine.kill(*machine.servers)
    machine.start("n1", "valkey-server --bind 127.0.0.1 --save '' --appendonly yes --appendfsync always")
    machine.wait_for(lambda: machine.attempt("valkey-cli ping") == "PONG")


def show() -> bool:
    restart()
    machine.shell(r"printf 'MULTI\nSET a 1\nSET b 1\nEXEC\n' | valkey-cli")
    [log] = Path("appendonlydir").glob("*.incr.aof")
    machine.kill("n1")
    os.truncate(log, log.read_bytes().rindex(b"SET"))
    restart()
    assert machine.shell("valkey-cli set c 1") == "OK\n"
    restart()
    value = machine.shell("valkey-cli get c").strip()
    print(f"`set c 1` was acknowledged, and `get c` returns '{value}'")
    return not value


machine.main(show)
