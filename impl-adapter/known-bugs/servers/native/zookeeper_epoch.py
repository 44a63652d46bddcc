#!/usr/bin/env python3
"""ZooKeeper: a follower that is killed between storing a snapshot and its epoch cannot start. This needs strace.

It runs the ZooKeeper of CLASSPATH, or else that of Debian.
"""

import os
from pathlib import Path

import machine

MEMBERS = "".join(f"server.{it}=127.0.0.{it}:2888:3888\n" for it in (1, 2, 3))


def start(node: int, wrapper: str = "") -> None:
    folder = Path(f"n{node}").absolute()
    folder.mkdir(exist_ok=True)
    (folder / "myid").write_text(str(node))
    settings = f"tickTime=500\ninitLimit=60\nsyncLimit=20\nadmin.enableServer=false\nclientPort=218{node}\n"
    (folder / "zoo.cfg").write_text(f"{settings}dataDir={folder}\n{MEMBERS}")
    main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
    machine.start(f"n{node}", f"{wrapper} java -XX:TieredStopAtLevel=1 {main} {folder}/zoo.cfg")


def show() -> bool:
    os.environ.setdefault("CLASSPATH", "/usr/share/java/slf4j-simple.jar:/usr/share/java/zookeeper.jar")
    # A new server stores the epoch 0.
    start(3)
    machine.wait_for(Path("n3/version-2/acceptedEpoch").exists)
    machine.kill("n3")
    start(1)
    start(2)
    machine.wait_for(lambda: "Have quorum of supporters" in machine.log("n1") + machine.log("n2"))
    # n3 gets a snapshot, and is killed when it begins to store the new epoch.
    start(3, "strace -f -o /dev/null -P $PWD/n3/version-2/currentEpoch.tmp -e inject=openat:signal=KILL")
    machine.wait_for(lambda: machine.has_ended("n3"))
    start(3)
    machine.wait_for(lambda: machine.has_ended("n3"))
    errors = [line for line in machine.log("n3").splitlines() if "is older than the last zxid" in line]
    print(*errors[:1])
    return bool(errors)


machine.main(show)
