#!/usr/bin/env python3
"""Compares the cost of building and testing HEAD with that of another commit. Run it on a quiet machine.

Usage: impl-adapter/benches/build-times.py COMMIT [PART...]

The parts are install, searches (needs install, Redis and etcd), example, test, edits and ci. Together they take hours.
Times are CPU seconds, except for the chain: that is how long the build would take with a core for each crate.
"""

import functools
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

ROOT: Path = Path(__file__).resolve().parents[2]
# If this variable is set, Cargo has started this script as a wrapper of rustc. It names a file for the records.
RECORDS: str = "SCHISM_COMPILATIONS"
SEARCHES: dict[str, int] = {"raft-rs": 3_000, "redis-wait": 10, "etcd": 5}
EDITED: list[str] = ["explain/summary.rs", "judge/replication.rs", "generate/episodes.rs"]

Figures = Iterator[tuple[str, float]]


def run(folder: Path, *command: str, codes: tuple[int, ...] = (0,), **variables: str) -> tuple[float, float]:
    """Returns the CPU seconds of a command, and the megabytes of its largest process."""
    environment = {name: value for name, value in os.environ.items() if name != "CARGO_TARGET_DIR"}
    with tempfile.TemporaryFile() as log:
        child = subprocess.Popen(command, cwd=folder, env=environment | variables, stdout=log, stderr=log)
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
        if child.returncode not in codes:
            log.seek(0)
            sys.exit(f"{log.read().decode(errors='replace')[-4000:]}\nerror: `{' '.join(command)}` failed")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def record_compilation(command: list[str]) -> int:
    """Runs rustc, and records what it needs and when its metadata and its code are ready."""
    began = time.time()
    code = subprocess.run(command, close_fds=False, check=False).returncode
    suffixes = [word.removeprefix("extra-filename=") for word in command if word.startswith("extra-filename=")]
    if code == 0 and suffixes:
        total = time.time() - began
        files = Path(command[command.index("--out-dir") + 1]).glob(f"*{suffixes[0]}.rmeta")
        metadata = next((file.stat().st_mtime - began for file in files), total)
        needs = re.findall(r"--extern \S+(-[0-9a-f]{16})\.(\w+)", " ".join(command))
        with open(os.environ[RECORDS], "a") as records:
            print(json.dumps({"id": suffixes[0], "needs": needs, "rmeta": metadata, "all": total}), file=records)
    return code


def longest_chain(records: Path) -> float:
    """A library waits only for the metadata of its dependencies, and a program for all their code."""
    units = {unit["id"]: unit for unit in map(json.loads, records.read_text().splitlines())}

    @functools.cache
    def start(name: str) -> float:
        ready = [start(it) + units[it]["rmeta"] if kind == "rmeta" else end(it) for it, kind in units[name]["needs"]]
        return float(max(ready, default=0))

    @functools.cache
    def end(name: str) -> float:
        return float(max([start(name) + units[name]["all"], *(end(it) for it, _ in units[name]["needs"])]))

    return max(map(end, units))


def install(clone: Path) -> Figures:
    records = clone.parent / "compilations"
    command = ["cargo", "install", "--locked", "--path", "impl-adapter/cli", "--root", str(clone.parent)]
    variables = {"RUSTC_WRAPPER": str(Path(__file__).resolve()), RECORDS: str(records)}
    seconds, megabytes = run(clone, *command, codes=(0,), **variables)
    yield "`cargo install`", seconds
    yield "its longest chain", longest_chain(records)
    yield "its largest process, in MB", megabytes


def searches(clone: Path) -> Figures:
    for target, cases in SEARCHES.items():
        command = [str(clone.parent / "bin/schism"), "check", target, "--seed=1", f"--cases={cases}", "--no-save"]
        yield f"{cases:,} cases of {target}", min(run(clone.parent, *command, codes=(0, 3))[0] for _ in range(5))


def example(clone: Path) -> Figures:
    demo = clone.parent / "demo"
    run(clone.parent, "cargo", "new", "--lib", "demo")
    run(demo, "cargo", "add", "--dev", "schism", "--features=explorer", f"--path={clone}/model/schism")
    (demo / "tests").mkdir()
    (demo / "tests/store.rs").write_text((clone / "README.md").read_text().split("```rust\n")[1].split("```")[0])
    # The example has a bug, and its test must find it.
    seconds = run(demo, "cargo", "test", "--no-run")[0]
    yield "the README's example", seconds + run(demo, "cargo", "test", codes=(101,))[0]


def test(clone: Path) -> Figures:
    run(clone, "cargo", "clean")
    yield "`cargo test`", run(clone, "cargo", "test", CI="1")[0]


def edits(clone: Path) -> Figures:
    for name in EDITED:
        (file,) = clone.glob(f"model/**/{name}")
        package = next(folder for folder in file.parents if (folder / "Cargo.toml").exists())
        run(package, "cargo", "test", "--lib", "--no-run")
        file.write_text(file.read_text() + "\nconst _: u8 = 1;\n")
        yield f"its crate's tests after an edit of `{name}`", run(package, "cargo", "test", "--lib")[0]
        run(clone, "git", "checkout", str(file))


def ci(clone: Path) -> Figures:
    run(clone, "cargo", "clean")
    yield "`.ci/run`", run(clone, ".ci/run")[0]


PARTS: dict[str, Callable[[Path], Figures]] = {it.__name__: it for it in (install, searches, example, test, edits, ci)}


def main(arguments: list[str]) -> None:
    if not arguments or not set(arguments[1:]) <= set(PARTS):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as work:
        clones = [Path(work, name, "schism") for name in ("old", "new")]
        for clone, commit in zip(clones, [arguments[0], "HEAD"], strict=True):
            run(ROOT, "git", "clone", "--quiet", ".", str(clone))
            run(clone, "git", "checkout", "--quiet", commit)
        print(f"| work | {arguments[0]} | HEAD | ratio |\n|---|--:|--:|--:|")
        for part in arguments[1:] or PARTS:
            for (label, old), (_, new) in zip(*map(PARTS[part], clones), strict=True):
                print(f"| {label} | {old:,.1f} | {new:,.1f} | {new / old:.0%} |", flush=True)


if __name__ == "__main__":
    if RECORDS in os.environ:
        sys.exit(record_compilation(sys.argv[1:]))
    main(sys.argv[1:])
