#!/usr/bin/env python3
"""Searches for known bugs, and prints the figures for docs/explanation/power.md.

A bug is the name of a published one in this folder, or the path of a target file. Each search runs on one thread until
it fails or has used its CPU time. A failure is then shrunk for at least a second.
"""

import argparse
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True)
class Search:
    """The result of one search. Without a failure, `clause` and `steps` are None."""

    cpu_seconds: float
    cases: int
    clause: str | None
    steps: int | None


def cpu_seconds(pid: int | str) -> float:
    """The CPU time of a process and of all its descendants, also of those that have ended."""
    folder = Path("/proc", str(pid))
    try:
        # See proc_pid_stat(5): utime, stime, cutime and cstime are the fields 14 to 17.
        fields = (folder / "stat").read_text().rpartition(")")[2].split()
        children = [child for task in folder.glob("task/*/children") for child in task.read_text().split()]
    except OSError:
        return 0
    return sum(map(int, fields[11:15])) / TICKS_PER_SECOND + sum(map(cpu_seconds, children))


def run_search(command: list[str | Path], stem: Path, limit: float, until_failure: bool) -> tuple[float, dict]:
    """Runs `check` on one thread for at most `limit` CPU seconds. Returns those that it used, and its result.

    With `until_failure`, the time after the first failure does not count. The report is in the file `STEM.txt`.
    """
    report, result = Path(f"{stem}.txt"), Path(f"{stem}.json")
    command = [*command, "--time=virtual", "--jobs=1", "--cases=1000000", "--json", result]
    used = 0.0
    with report.open("w") as output:
        process = subprocess.Popen(command, cwd=stem.parent, stdout=output, stderr=output)
        try:
            while process.poll() is None and not (until_failure and ": found " in report.read_text()):
                used = max(used, cpu_seconds(process.pid))
                if used >= limit:
                    break
                time.sleep(0.2 + used / 200)
            if used >= limit:
                process.send_signal(signal.SIGINT)
            process.wait()
        finally:
            process.terminate()
    text = result.read_text() if result.exists() else ""
    found = json.loads(text) if text else {"verdict": "error"}
    if isinstance(found, list):
        # Each distinct failure has its own object. The first lists them all.
        found = found[0] | {"cases_unknown": max(it["cases_unknown"] for it in found)}
    if found["verdict"] == "error":
        sys.exit(f"the search {stem} ended with an error:\n{report.read_text()}")
    return used, found


def search(bug: str, seed: int, limit: float, options: argparse.Namespace, folder: Path) -> Search:
    """Searches for one bug, and leaves the report in the folder."""
    target = Path(bug).resolve() if bug.endswith(".toml") else HERE / f"{bug}.toml"
    flags = [f"--seed={seed}", f"--shrink-seconds={options.shrink_seconds or 1}", "--no-save"]
    command = [options.schism, "check", target, *flags]
    used, found = run_search(command, folder / f"{target.stem}-{seed}", limit, until_failure=True)
    failure = found["counterexample"]
    return Search(used, found["cases"], failure and found["clause"], failure and failure["steps"])


def row(bug: str, searches: list[Search]) -> str:
    """One line of the table. A search without a failure counts as the slowest."""
    hits = [it for it in searches if it.clause]
    median = statistics.median_high(it.cpu_seconds if it.clause else float("inf") for it in searches)
    cells = [
        Path(bug).stem,
        f"{len(hits)} of {len(searches)}",
        "missed" if median == float("inf") else f"{median:.0f}",
        ", ".join(str(it.cases) if it.clause else f"({it.cases})" for it in searches),
        ", ".join(str(it.steps) for it in hits),
        "; ".join(sorted({str(it.clause) for it in hits})),
    ]
    return f"| {' | '.join(cells)} |"


def prepare(parser: argparse.ArgumentParser) -> tuple[argparse.Namespace, Path]:
    """Reads the options of searches, and creates the folder for their reports."""
    parser.add_argument("--schism", default="schism", help="the command")
    options = parser.parse_args()
    command = shutil.which(options.schism)
    if not command:
        parser.error(f"--schism: there is no program `{options.schism}`")
    options.schism = Path(command).resolve()
    folder = Path(tempfile.mkdtemp(prefix="known-bugs-"))
    # Servers of other users must be able to enter it.
    folder.chmod(0o755)
    print(f"The reports are in {folder}.", file=sys.stderr)
    return options, folder


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", default=sorted(file.stem for file in HERE.glob("*.toml")))
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3])
    parser.add_argument("--cpu-seconds", type=float, default=600, help="the limit of each search")
    parser.add_argument("--shrink-seconds", type=int, default=600)
    parser.add_argument("--programs", type=Path, help="a folder with other versions of the servers")
    options, folder = prepare(parser)
    if options.programs:
        if not options.programs.is_dir():
            parser.error(f"--programs: there is no folder `{options.programs}`")
        os.environ["PATH"] = f"{options.programs.resolve()}:{os.environ['PATH']}"
    print("| bug | found | CPU s | cases | steps | failure |\n|---|---|---|---|---|---|")
    for bug in options.bugs:
        print(row(bug, [search(bug, seed, options.cpu_seconds, options, folder) for seed in options.seeds]), flush=True)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
