"""What the scripts of this folder share. Each shows a bug of docs/FINDINGS.md on real processes, without Schism.

A script prints what it has seen, and exits with 0 only if that is the bug. Its server must be in PATH.
"""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
servers: dict[str, subprocess.Popen] = {}


def main(show: Callable[[], bool]) -> None:
    """Calls `show` in a temporary folder, with a network that has only a loopback device, and ends all servers."""
    if "HAS_NAMESPACES" not in os.environ:
        os.environ["HAS_NAMESPACES"] = "1"
        user = ["--map-root-user"] if os.getuid() else []
        os.execvp("unshare", ["unshare", "--net", "--mount", *user, sys.executable, *sys.argv])
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    signal.signal(signal.SIGINT, lambda *_: sys.exit(130))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    shell("ip link set lo up")
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        os.chdir(folder)
        try:
            is_shown = show()
        finally:
            kill(*servers)
            if os.path.ismount("disk"):
                shell("umount --lazy disk")
    sys.exit("the bug did not show" if not is_shown else 0)


def shell(command: str) -> str:
    return subprocess.run(command, shell=True, check=True, stdout=subprocess.PIPE, text=True).stdout


def attempt(command: str) -> str:
    """Runs a command that may fail, and returns its output with its errors."""
    return subprocess.getoutput(command)


def start(name: str, command: str) -> None:
    with open(f"{name}.log", "w") as output:
        servers[name] = subprocess.Popen(f"exec {command}", shell=True, stdout=output, stderr=output, process_group=0)


def log(name: str) -> str:
    return Path(f"{name}.log").read_text()


def send(name: str, number: signal.Signals) -> None:
    with suppress(ProcessLookupError):
        os.killpg(servers[name].pid, number)


def kill(*names: str, number: signal.Signals = signal.SIGKILL) -> None:
    for name in names:
        send(name, number)
        servers.pop(name).wait()


def has_ended(name: str) -> bool:
    return servers[name].poll() is not None


def wait_for(condition: Callable[[], T], seconds: float = 60) -> T:
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            sys.exit("\n".join([*(f"{name}: {log(name)[-1000:]}" for name in servers), f"no progress in {seconds} s"]))
        time.sleep(0.2)
    return result


def mount_disk(kind: str) -> None:
    """Mounts a new file system, such as `ext4`, at the folder `disk`. This needs root."""
    if not shutil.which(f"mkfs.{kind}"):
        sys.exit(f"cannot make the file system `{kind}`: there is no program mkfs.{kind}")
    shell(f"truncate -s 1G image && mkfs.{kind} -q image && mkdir disk && mount -o loop image disk")


def lose_power(name: str) -> None:
    """Ends a server, and leaves on `disk` only what the file system has sent to its device. No file is edited."""
    send(name, signal.SIGSTOP)
    shell("cp --sparse=always image copy")
    kill(name)
    wait_for(lambda: attempt("umount disk") == "")
    shell("mv copy image && mount -o loop image disk")
