#!/usr/bin/env python3
"""The entrypoint of PostgreSQL's official image: a power loss soon after the first start locks out remote clients.

Usage, as root: postgres_image_hba.py /PATH/TO/docker-entrypoint.sh [ext4|xfs|btrfs]

It runs your copy of that script without a container, as the user `postgres`. PATH needs the folder of `initdb`.
"""

import sys
from pathlib import Path

import machine

# The rules of `initdb` cover only 127.0.0.1.
ADDRESS = "198.18.0.1"


def start() -> None:
    variables = "PGDATA=$PWD/disk/data POSTGRES_PASSWORD=test"
    user = "setpriv --reuid postgres --regid postgres --clear-groups"
    machine.start("n1", f"env {variables} {user} bash entrypoint.sh postgres -h {ADDRESS}")
    machine.wait_for(lambda: "accepting" in machine.attempt(f"pg_isready -h {ADDRESS}"))


def query() -> str:
    return machine.attempt(f"PGPASSWORD=test psql -h {ADDRESS} -U postgres -Atc 'SELECT 1'")


def show() -> bool:
    # Outside of the image, the folder for the user's scripts needs another place.
    Path("scripts").mkdir()
    Path("entrypoint.sh").write_text(ENTRYPOINT.replace("/docker-entrypoint-initdb.d", "scripts"))
    machine.mount_disk(sys.argv[2] if sys.argv[2:] else "ext4")
    machine.shell(f"chown postgres disk && ip address add {ADDRESS} dev lo && mount -t tmpfs none /var/run/postgresql")
    start()
    assert query() == "1"
    machine.lose_power("n1")
    # A container would have new process ids.
    machine.shell("rm -f disk/data/postmaster.pid /var/run/postgresql/.s.*")
    start()
    print(f"pg_isready succeeds, and a query gives: {(answer := query())}")
    return "no pg_hba.conf entry" in answer


if not sys.argv[1:]:
    sys.exit(__doc__)
ENTRYPOINT = Path(sys.argv[1]).read_text()
machine.main(show)
