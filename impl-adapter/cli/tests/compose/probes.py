"""Prints what a process sees in its container, one probe in each line. `.ci/docker` compares Docker with the simulation."""

import errno
import os
import resource
import signal
import socket
import stat
from collections.abc import Callable


def create(path: str) -> str:
    os.close(os.open(path, os.O_CREAT | os.O_WRONLY))
    return "ok"


def mode(path: str) -> str:
    status = os.stat(path)
    return f"{stat.filemode(status.st_mode)} {status.st_uid}:{status.st_gid}"


def size(path: str) -> int:
    status = os.statvfs(path)
    return status.f_blocks * status.f_frsize


def bind(port: int) -> str:
    socket.create_server(("", port)).close()
    return "ok"


def capabilities() -> str:
    with open("/proc/self/status") as status:
        return next((line.split()[1] for line in status if line.startswith("CapEff")), "none")


PROBES: dict[str, Callable[[], object]] = {
    "user": lambda: (os.getuid(), os.getgid(), os.getgroups()),
    "directory": os.getcwd,
    "variables": lambda: [os.environ.get(name) for name in ["HOME", "PATH", "USER", "TZ", "TMPDIR"]],
    "hostname": lambda: (socket.gethostname(), os.environ.get("HOSTNAME")),
    "localhost": lambda: socket.gethostbyname("localhost"),
    "umask": lambda: oct(os.umask(0o22)),
    "first process": lambda: open("/proc/1/cmdline").read().split("\0")[:2],
    "kill of the first process": lambda: os.kill(1, signal.SIGTERM),
    "capabilities": capabilities,
    "limit of files": lambda: resource.getrlimit(resource.RLIMIT_NOFILE)[0] >= 1024,
    "low port": lambda: bind(80),
    "marker": lambda: os.path.exists("/.dockerenv"),
    "modes": lambda: [mode(path) for path in ["/", "/tmp", "/data", "/dev/null"]],
    "mode of /dev/shm": lambda: mode("/dev/shm"),
    "size of /dev/shm": lambda: size("/dev/shm"),
    "write to /dev/shm": lambda: create("/dev/shm/new"),
    "write to /tmp": lambda: create("/tmp/new"),
    "write to a volume": lambda: create("/data/new"),
    "write to the root": lambda: create("/usr/new"),
    "write to /etc/hosts": lambda: create("/etc/hosts"),
    "rename between mounts": lambda: os.rename("/tmp/new", "/dev/shm/moved"),
    "rename of a directory of the image": lambda: os.rename("/usr/bin", "/usr/moved"),
    "chown": lambda: os.chown("/tmp/new", 7, 7),
    "device": lambda: os.mknod("/tmp/null", stat.S_IFCHR | 0o600, os.makedev(1, 3)),
}

for name, probe in PROBES.items():
    try:
        result = probe()
    except OSError as error:
        result = errno.errorcode[error.errno or 0]
    print(f"{name}: {result}")
