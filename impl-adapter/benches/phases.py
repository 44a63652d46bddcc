#!/usr/bin/env python3
"""Splits the time of searches by phase, and prints the rows for docs/explanation/performance.md.

It reads the lines of `SCHISM_TIMINGS`. Those are real times, so it uses one job and needs an idle core.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "known-bugs"))
from waiting import ROWS  # noqa: E402

COLUMNS = ["trials", "setup", "steps", "probes", "calm ending", "judging", "reruns", "leaks and control"]
RUN = re.compile(
    r"  timing +at (?P<began>[\d.]+) s, (?P<took>[\d.]+) s"
    r"(?: \(setup (?P<setup>[\d.]+), steps (?P<steps>[\d.]+), quiesce (?P<quiesce>[\d.]+) for (?P<calm>[\d.]+) virtual s\))?"
    r" for .*? events: (?P<schedule>.*)"
)
# A longer quiesce phase mostly waits, whereas a shorter one has only its write, its reads and the digests.
CALM_SECONDS_MIN = 1.0


def split_case(run: re.Match[str]) -> dict[str, float]:
    if run["setup"] is None:
        return {"setup": float(run["took"])}
    ending = "calm ending" if float(run["calm"]) >= CALM_SECONDS_MIN else "probes"
    return {"setup": float(run["setup"]), "steps": float(run["steps"]), ending: float(run["quiesce"])}


def split_search(report: str) -> Counter[str]:
    """The milliseconds of each column. All time between two cases counts as judging."""
    times: Counter[str] = Counter()
    schedules: set[str] = set()
    stage, ended = "trials", 0.0
    for line in report.splitlines():
        run = RUN.fullmatch(line)
        if line.startswith("  search "):
            stage = "cases"
        elif line.startswith(("  trial ", "  control ")) and stage == "cases":
            stage = "leaks and control"
        elif run:
            began, took = float(run["began"]), float(run["took"])
            if stage != "cases":
                parts = {stage: began - ended + took}
            else:
                parts = {"reruns": took} if run["schedule"] in schedules else split_case(run)
                parts["judging"] = began - ended
            times.update({column: round(1000 * seconds) for column, seconds in parts.items()})
            schedules.add(run["schedule"])
            ended = began + took
    return times


def measure(schism: Path, name: str, directory: Path) -> str:
    directory.mkdir(parents=True)
    command = [str(schism), *ROWS[name].prepare(directory), "--seed=1"]
    environment = os.environ | {"SCHISM_SABOTAGE": "0", "SCHISM_TIMINGS": "1"}
    result = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True)
    if result.returncode != 0:
        sys.exit(f"`{' '.join(command)}` did not pass:\n{result.stdout}{result.stderr}")
    times = split_search(result.stderr)
    return f"| {name} | {' | '.join(f'{times[column] / times.total():.0%}' for column in COLUMNS)} |"


def main() -> None:
    searches = [name for name in ROWS if name.startswith("rate-")]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("schism", type=Path, help="the path of the command")
    parser.add_argument("rows", nargs="+", choices=searches)
    options = parser.parse_args()
    print(f"| row | {' | '.join(COLUMNS)} |\n|---|{'---|' * len(COLUMNS)}")
    with tempfile.TemporaryDirectory() as work:
        for name in dict.fromkeys(options.rows):
            print(measure(options.schism.resolve(), name, Path(work, "runs", name)), flush=True)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
