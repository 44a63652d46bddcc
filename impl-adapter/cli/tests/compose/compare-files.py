#!/usr/bin/env python3
"""Compares the files of a container with those of umoci and of the real overlayfs, after generated operations.

Usage: compare-files.py SCHISM IMAGE SEED...    (as root, with skopeo and umoci)

Each seed is a role, whose operations must have the results that they have on overlayfs. Its files must also be the
same after a crash, and after a power loss that follows a sync.
"""

import random
import subprocess
import sys
import tempfile
from pathlib import Path

NAMES: list[str] = [
    folder + name
    for folder in ["", "a/", "a/b/", "c/", "absolute/", "emptied/", "new/"]
    for name in ["a", "b", "c", "x", "y", "new", "owned"]
]
OPERATIONS: list[str] = [
    "echo {n} >{a}", "echo {n} >>{a}", "truncate -s {n} {a}", "cat {a}", "ls {a}", "touch {a}",
    "mkdir {a}", "rmdir {a}", "rm {a}", "rm -r {a}", "mv -T {a} {b}", "mv -T {a} {b}", "cp -a {a} {b}.{n}",
    "ln {a} {b}", "ln -s /t/{a} {b}", "chmod 7{n}{n} {a}", "chown {n}:{n} {a}", "chown -h {n} {a}",
]
LIST: str = """find /t /bin/busybox | sort | while read -r name; do
  stat -c '%N %F %a %u:%g' "$name"; [ -L "$name" ] || [ ! -f "$name" ] || { stat -c %h "$name"; md5sum <"$name"; }
done
"""
NODE: str = """if [ ! -e /done ]; then
  sh /own/list | diff /own/first - && sh /own/operations 2>&1 | diff /own/results - && touch /done && sync || exit 1
fi
sh /own/list | diff /own/last - && touch /dev/shm/up && sleep 9999
"""


def run(*words: str | Path) -> bytes:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE).stdout


def generate(seed: int) -> str:
    draw = random.Random(seed)
    lines = ["cd /t"]
    for _ in range(400):
        line = draw.choice(OPERATIONS).format(a=draw.choice(NAMES), b=draw.choice(NAMES), n=draw.randrange(8))
        lines.append(f"{line}; echo '{line}' $?")
    return "\n".join(lines) + "\n"


def expect(own: Path, root: Path) -> None:
    """Runs the scripts in `own` on the real overlayfs, and writes their results there."""
    script = """cd "$1"; mkdir upper work merged
        mount -t overlay -o "lowerdir=$2,upperdir=upper,workdir=work,redirect_dir=off" overlay merged
        cp operations list merged; cd merged; exec 3>../first 4>../results 5>../last
        chroot . sh /list >&3; chroot . sh -c 'mkdir /own; mv /operations /own; sh /own/operations' >&4 2>&1; chroot . sh /list >&5"""
    run("unshare", "--mount", "sh", "-ec", script, "sh", own, root)


def main(schism: str, image: Path, seeds: list[int]) -> int:
    with tempfile.TemporaryDirectory() as name:
        here = Path(name)
        run("skopeo", "copy", "--quiet", f"docker-archive:{image}", f"oci:{here}/layout:test")
        run("umoci", "--log", "error", "raw", "unpack", "--image", f"{here}/layout:test", here / "root")
        keys = ["image = './layout'", "start = 'sh /own/node'", "health = 'stat /dev/shm/up'", "settle = '20s'"]
        keys.append("tmpfs = '/tmp'")
        keys.append("survives = 'crashes power-loss'")
        steps = [f"nodes {len(seeds)} quiet survives crashes power-loss"]
        for seed in seeds:
            own = here / str(seed)
            own.mkdir()
            for file, text in [("operations", generate(seed)), ("list", LIST), ("node", NODE)]:
                (own / file).write_text(text)
            expect(own, here / "root")
            keys.append(f"roles.s{seed}.volumes = './{seed}:/own:ro'")
            steps += [f"@+1s {step} s{seed}" for step in ["crash", "restart", "power-loss", "restart"]]
        (here / "system.toml").write_text("\n".join(keys))
        (here / "steps").write_text("\n".join(steps))
        return subprocess.run([schism, "replay", "steps", "--target", "system.toml"], cwd=here, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], Path(sys.argv[2]).resolve(), [int(seed) for seed in sys.argv[3:]]))
