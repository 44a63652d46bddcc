#!/usr/bin/env python3
"""Nomad: a server cannot start, because one of two files is empty.

Usage: nomad_files.py node-id [ext4|xfs|btrfs]    as root: a power loss soon after the first start
       nomad_files.py key-file                    with strace and Nomad 1.4: a kill during a restart
"""

import sys
from pathlib import Path

import machine

SETTINGS = """disable_update_check = true
advertise { http = "127.0.0.1" rpc = "127.0.0.1" serf = "127.0.0.1" }
consul { auto_advertise = false server_auto_join = false }
"""


def start(wrapper: str = "") -> None:
    """Returns when the server has its key, or has ended."""
    Path("server.hcl").write_text(SETTINGS)
    options = "-server -bootstrap-expect 1 -bind 127.0.0.1 -data-dir $PWD/disk/data -config server.hcl"
    machine.start("n1", f"{wrapper} nomad agent {options}")
    machine.wait_for(lambda: machine.has_ended("n1") or "active" in machine.attempt("nomad operator root keyring list"))


def fails_with(error: str) -> bool:
    start()
    print(machine.log("n1")[-600:], end="")
    return machine.has_ended("n1") and error in machine.log("n1")


def show_node_id() -> bool:
    machine.mount_disk(sys.argv[2] if sys.argv[2:] else "ext4")
    start()
    machine.lose_power("n1")
    return fails_with("uuid string is wrong length")


def show_key_file() -> bool:
    start()
    machine.kill("n1")
    [key_file] = Path.cwd().glob("disk/data/server/keystore/*.nks.json")
    start(f"strace -f -o /dev/null -P {key_file} -e inject=write:signal=KILL")
    machine.kill("n1")
    return fails_with("could not load key file")


BUGS = {"node-id": show_node_id, "key-file": show_key_file}
if not sys.argv[1:] or sys.argv[1] not in BUGS:
    sys.exit(__doc__)
machine.main(BUGS[sys.argv[1]])
