#!/usr/bin/env python3
"""etcd 3.5: a member lacks committed writes if it loses power soon after it has installed a snapshot.

Usage, as root: etcd_old_database.py [ext4|xfs|btrfs]
"""

import base64
import http.client
import json
import sys
import time

import machine

KEYS = 8


def start(node: int) -> None:
    members = ",".join(f"n{it}=http://127.0.0.{it}:2380" for it in (1, 2, 3))
    url = f"http://127.0.0.{node}"
    machine.start(
        f"n{node}",
        f"etcd --name n{node} --data-dir {'disk/' * (node == 3)}n{node} --snapshot-count 5 --initial-cluster {members} "
        f"--listen-client-urls {url}:2379 --advertise-client-urls {url}:2379 "
        f"--listen-peer-urls {url}:2380 --initial-advertise-peer-urls {url}:2380",
    )


def call(node: int, path: str, **fields: str) -> dict:
    body = json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()})

    def request() -> dict:
        connection = http.client.HTTPConnection(f"127.0.0.{node}", 2379, timeout=3)
        try:
            connection.request("POST", f"/v3/kv/{path}", body)
            answer = json.load(connection.getresponse())
        except (OSError, ValueError, http.client.HTTPException):
            return {}
        return answer if "header" in answer else {}

    return machine.wait_for(request)


def count(node: int) -> int:
    return int(call(node, "range", key="k", range_end="l").get("count", 0))


def show() -> bool:
    machine.mount_disk(sys.argv[1] if sys.argv[1:] else "ext4")
    for node in (1, 2, 3):
        start(node)
    count(3)
    time.sleep(1)
    machine.kill("n3")
    machine.shell("umount disk && mount -o loop image disk")
    for number in range(KEYS):
        call(1, "put", key=f"k{number}", value="1")
    # After a restart, the leader has no old entries, so it sends a snapshot.
    for node in (1, 2):
        machine.kill(f"n{node}")
        start(node)
    count(1)
    start(3)
    machine.wait_for(lambda: "closed old backend file" in machine.log("n3"))
    time.sleep(0.3)
    machine.lose_power("n3")
    start(3)
    counts = count(1), count(3)
    print(f"linearizable reads find {counts[0]} keys at n1, and {counts[1]} at n3")
    return counts[0] == KEYS > counts[1]


machine.main(show)
