"""Splits the time of a search by phase, from the lines that `SCHISM_TIMINGS` adds to its report."""

import re
from collections import Counter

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
