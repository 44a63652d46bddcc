#!/usr/bin/env python3
"""Measures how well searches find known bugs, and prints tables.

The command must be built with the features `topic-log` and `omnipaxos` for the part `mutants`. All parts together take
about five CPU hours.
"""

import argparse
import json
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from servers.measure import Search, search

HERE = Path(__file__).resolve().parent
# The areas of etcd that store and replicate data.
ETCD_CORE = re.compile(r"(etcd/(raft|etcdserver|wal|mvcc|lease)|api/(rafthttp|snap)|mvcc/backend|raft/(tracker|quorum|confchange))(\.|$)")
# The seeds and the CPU time of each search in the part `facts`.
FACTS_SEEDS = (1, 2, 3)
FACTS_SECONDS = 40


def build(server: str, folder: Path) -> Path:
    """Compiles a copy of a server with planted bugs, and returns the folder of its target files."""
    copy = folder / server
    if not copy.exists():
        shutil.copytree(HERE / "planted" / server, copy)
        subprocess.run(["rustc", "-O", "--edition", "2021", "-o", "kv", "src/main.rs"], cwd=copy, check=True)
    return copy / "targets"


def measure(schism: str, options: str, targets: Path | None = None) -> None:
    """Searches for the bugs in a folder of target files, or else for the published ones."""
    files = sorted(targets.glob("*.toml")) if targets else []
    subprocess.run([HERE / "servers" / "measure.py", *files, "--schism", schism, *options.split()], check=True)


def published(schism: str, _folder: Path) -> None:
    measure(schism, "--seeds 1 --cpu-seconds 300 --shrink-seconds 60")


def tuning(schism: str, folder: Path) -> None:
    for server in ("raft-server", "vsr-server"):
        measure(schism, "--seeds 1 2 3 4 5 --cpu-seconds 120 --shrink-seconds 0", build(server, folder) / "tuning")


def without_facts(targets: Path) -> Path:
    """Copies a server's target files, and switches facts off in the copy."""
    copy = shutil.copytree(targets, targets.with_name("without-facts"), dirs_exist_ok=True)
    for file in copy.rglob("*.toml"):
        file.write_text(re.sub(r"(?m)^leads .*\n", "", file.read_text()).replace('"BUG=', '"SCHISM_FACTS= BUG='))
    return copy


def summary(searches: list[Search]) -> str:
    """Two cells: the median number of cases with that of each seed, and the failures. A miss counts as the most."""
    median = statistics.median_high(it.cases if it.clause else float("inf") for it in searches)
    each = ", ".join(str(it.cases) if it.clause else f"({it.cases})" for it in searches)
    clauses = "; ".join(sorted({it.clause for it in searches if it.clause}))
    return f"{'missed' if median == float('inf') else median}: {each} | {clauses}"


def facts(schism: str, folder: Path) -> None:
    options = argparse.Namespace(schism=schism, shrink_seconds=0)
    print("| bug | cases with facts | failure | cases without facts | failure |\n|---|---|---|---|---|")
    for server in ("raft-server", "vsr-server"):
        targets = build(server, folder)
        variants = (targets, without_facts(targets))
        for file in sorted(targets.glob("tuning/*.toml")):
            bugs = [str(variant / "tuning" / file.name) for variant in variants]
            cells = [summary([search(bug, seed, FACTS_SECONDS, options, folder) for seed in FACTS_SEEDS]) for bug in bugs]
            print(f"| {file.stem} | {' | '.join(cells)} |", flush=True)


def held_out(schism: str, folder: Path) -> None:
    measure(schism, "--seeds 1 --cpu-seconds 120 --shrink-seconds 0", build("vsr-server", folder) / "held-out")


def correct(schism: str, folder: Path) -> None:
    for server in ("raft-server", "vsr-server"):
        target = build(server, folder) / "correct.toml"
        subprocess.run([schism, "check", target, "--seed=1", "--cases=3000", "--no-save"], cwd=folder, check=True)


def etcd(schism: str, folder: Path) -> None:
    result = folder / "etcd.json"
    subprocess.run([schism, "check", "etcd", "--seed=1", "--cases=60", "--no-save", "--json", result], cwd=folder, check=True)
    areas = [area for area in json.loads(result.read_text())["code"]["areas"] if ETCD_CORE.match(area["name"])]
    total = {key: sum(area[key] for area in areas) for key in ("functions", "reached")}
    print("| area | functions | reached |\n|---|---|---|")
    for area in [*areas, {"name": "all", **total}]:
        print(f"| {area['name']} | {area['functions']} | {area['reached']} |")


def mutants(schism: str, folder: Path) -> None:
    subprocess.run([schism, "calibrate", "--seeds=3", "--healthy=1000", "--seconds=60"], cwd=folder, check=True)


PARTS: dict[str, Callable[[str, Path], None]] = {
    part.__name__.replace("_", "-"): part for part in (published, tuning, facts, held_out, correct, etcd, mutants)
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", default=list(PARTS), help=f"some of: {', '.join(PARTS)}")
    parser.add_argument("--schism", default="schism", help="the command")
    options = parser.parse_args()
    command = shutil.which(options.schism)
    if not command:
        parser.error(f"--schism: there is no program `{options.schism}`")
    for name in set(options.parts) - set(PARTS):
        parser.error(f"there is no part `{name}`; expected some of: {', '.join(PARTS)}")
    with tempfile.TemporaryDirectory() as folder:
        # Servers of other users must be able to enter it.
        Path(folder).chmod(0o755)
        for name in options.parts:
            print(f"\n## {name}\n", flush=True)
            PARTS[name](str(Path(command).resolve()), Path(folder))


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)
    except KeyboardInterrupt:
        sys.exit(130)
