#!/usr/bin/env python3
"""Writes the table of who-loses-writes.md: runs each system with crashes and partitions."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from shutil import which

SYSTEMS: list[str] = [
    "redis", "redis-wait", "redis-sentinel",
    "postgres", "postgres-sync", "postgres-sync-reads", "postgres-sync-timeout",
    "etcd", "etcd-serializable",
]
PROGRAMS: list[str] = ["redis-server", "postgres", "etcd"]
CLAIM: str = "crashes,partitions,down:1"
PAGE: Path = Path(__file__).with_suffix(".md")
MARK: str = "<!-- measured: from here -->"


def check(schism: Path, system: str, cases: int) -> str:
    """Returns the row of the table. Ends the script if there is no verdict."""
    command = [schism, "check", system, "--nemesis", CLAIM, f"--cases={cases}", "--seed=1", "--time=virtual",
               "--no-save", "--json", "-"]
    # The table needs no shrunk failure and no sabotage.
    environment = os.environ | {"PROPTEST_MAX_SHRINK_TIME": "1", "SCHISM_SABOTAGE": "0"}
    with tempfile.TemporaryDirectory() as folder:
        run = subprocess.run(command, capture_output=True, text=True, env=environment, cwd=folder)
    if run.returncode not in (0, 1):
        sys.exit(f"{system} has no verdict:\n{run.stdout}{run.stderr}")
    result = json.loads(run.stdout)
    cell = f"**broken**: {result['clause']}" if result["counterexample"] else f"kept in {result['cases']} cases"
    row = f"| `{system}` | {cell} |"
    print(row, flush=True)
    return row


def version(program: str) -> str:
    """The first line of what the program says about its version."""
    debian = sorted(map(str, Path("/usr/lib/postgresql").glob("*/bin")), reverse=True)
    path = which(program, path=":".join([os.environ["PATH"], *debian])) or program
    said = subprocess.run([path, "--version"], capture_output=True, text=True, check=True).stdout
    return said.splitlines()[0].split(" sha=")[0].strip()


def broken(text: str) -> list[str]:
    """The systems that the rows in this text call broken."""
    return [row.split("`")[1] for row in text.splitlines() if "**broken**" in row]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--schism", default="schism", help="the command")
    parser.add_argument("--cases", type=int, default=50)
    parser.add_argument("--check", action="store_true", help="write nothing, but fail if a verdict has changed")
    options = parser.parse_args()
    command = which(options.schism)
    if not command:
        parser.error(f"--schism: there is no program `{options.schism}`")
    rows = "\n".join(check(Path(command).resolve(), system, options.cases) for system in SYSTEMS)
    text, _, table = PAGE.read_text().partition(MARK)
    if not options.check:
        header = "| system | with crashes of one node at a time, and cut links |\n|---|---|"
        PAGE.write_text(f"{text}{MARK}\n\nMeasured with {'; '.join(map(version, PROGRAMS))}.\n\n{header}\n{rows}\n")
    elif broken(rows) != broken(table):
        sys.exit(f"broken are {broken(rows)}, but {PAGE} says {broken(table)}")


if __name__ == "__main__":
    main()
