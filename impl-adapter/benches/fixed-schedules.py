#!/usr/bin/env python3
"""Runs the same schedules with one or two release builds, and prints the cost of a case for docs/explanation/performance.md.

`schism check` replays the schedules as saved failures, so they continue from one snapshot of the setup, as the cases of
a search do. The cost of the same command without them is subtracted, except from the peak memory. System calls and
forks are counted only if `perf stat` may use tracepoints.
"""

import argparse
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "known-bugs"))
from waiting import ROOT, SAMPLING_SHARE, SERVERS, SMALLEST_SEARCH, memory_kib, raft_server  # noqa: E402

# Both builds must have this version of the simulated kernel.
KERNEL_VERSION = 5
TRACEPOINTS = {"system calls": "raw_syscalls:sys_enter", "forks": "sched:sched_process_fork"}
PEAK_MEMORY = "peak MiB"
COLUMNS = ["CPU ms", "system calls", "switches", "forks", "page faults", PEAK_MEMORY]

# The values of some of the columns.
Figures = dict[str, float]


@dataclass(frozen=True)
class System:
    # Writes its files into a directory, and returns its target.
    prepare: Callable[[Path], str]
    # Each of its schedules runs with this number of seeds.
    seeds: int


def deltas(directory: Path) -> str:
    shutil.copy(SERVERS / "deltas/system.toml", directory)
    subprocess.run(["cc", "-O2", "-pthread", "-o", directory / "deltas", SERVERS / "deltas/deltas.c"], check=True)
    return "system.toml"


def python_store(directory: Path) -> str:
    """The store of `schism init`, without its planted bug."""
    shutil.copytree(ROOT / "model/commands/starts/system", directory, dirs_exist_ok=True)
    file = directory / "system.toml"
    # `python3` may be a shim, which would take most of the time.
    file.write_text(file.read_text().replace(" --buffered {id}", " {id}").replace('"python3 ', f'"{sys.executable} '))
    return file.name


# The schedules of each are in the directory of its name.
SYSTEMS = {
    "deltas": System(deltas, 12),
    "python-store": System(python_store, 3),
    "raft-server": System(lambda directory: raft_server("", directory), 3),
    "etcd": System(lambda _: "etcd", 1),
}


def write_schedules(name: str, directory: Path) -> list[Path]:
    """Seeds below 256 have the setup of the trials. Cases with different ones share no event after it."""
    directory.mkdir(parents=True)
    originals = sorted((SERVERS / name).glob("*.schedule"))
    for seed, original in enumerate(originals * SYSTEMS[name].seeds, 1):
        header, steps = original.read_text().split("\n", 1)
        header = re.sub(r" +seed \w+", "", header).replace("quiet", f"seed {seed}  quiet  version {KERNEL_VERSION}")
        (directory / f"{seed:03}.schedule").write_text(f"{header}\n{steps}")
    return sorted(directory.iterdir())


@cache
def has_tracepoints() -> bool:
    command = ["perf", "stat", "--event", ",".join(TRACEPOINTS.values()), "true"]
    return bool(shutil.which("perf")) and subprocess.run(command, capture_output=True).returncode == 0


def check_memory_kib(pid: int) -> int:
    """The memory of a process and its descendants, without that of `perf`."""
    if not has_tracepoints():
        return memory_kib(pid)
    return sum(map(memory_kib, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))


def measure(command: list[str], directory: Path) -> Figures:
    """The cost of a check and of all its descendants. The check must pass."""
    counts, report = directory / "counts.csv", directory / "report.txt"
    if has_tracepoints():
        events = ",".join(TRACEPOINTS.values())
        command = ["perf", "stat", "--field-separator=,", f"--output={counts}", f"--event={events}", "--", *command]
    peak_kib = 0
    with report.open("w") as output:
        process = subprocess.Popen(command, cwd=directory, stdout=output, stderr=output)
        while not os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            before = time.process_time()
            peak_kib = max(peak_kib, check_memory_kib(process.pid))
            time.sleep(max(0.02, (time.process_time() - before) / SAMPLING_SHARE))
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0:
        sys.exit(f"`{' '.join(command)}` did not pass:\n{report.read_text()}")
    figures: Figures = {
        "CPU ms": 1000 * (usage.ru_utime + usage.ru_stime),
        "switches": usage.ru_nvcsw + usage.ru_nivcsw,
        "page faults": usage.ru_minflt + usage.ru_majflt,
        PEAK_MEMORY: peak_kib / 1024,
    }
    if has_tracepoints():
        rows = [line.split(",") for line in counts.read_text().splitlines()]
        figures |= {column: int(row[0]) for column, event in TRACEPOINTS.items() for row in rows if event in row}
    return figures


def measure_case(schism: Path, target: str, cases: int, directory: Path) -> Figures:
    def check(saved: str) -> Figures:
        # A corpus or a cache of an earlier command would change the work of this one.
        shutil.rmtree(directory / "target", ignore_errors=True)
        return measure([str(schism), "check", target, f"--save={saved}", "--seed=1", *SMALLEST_SEARCH], directory)

    without, total = check("none"), check("saved")
    return {column: value if column == PEAK_MEMORY else (value - without[column]) / cases for column, value in total.items()}


def trace_digest(schism: Path, target: str, schedule: Path, directory: Path) -> str:
    command = [str(schism), "replay", str(schedule), f"--target={target}", "--json"]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True)
    if result.returncode != 0:
        sys.exit(f"`{' '.join(command)}` did not pass:\n{result.stderr}")
    return json.loads(result.stdout)["digest"]


def describe(column: str, builds: list[list[Figures]]) -> str:
    if column not in builds[0][0]:
        return "not counted"
    medians = [statistics.median(figures[column] for figures in rounds) for rounds in builds]
    digits = 1 if medians[0] < 100 else 0
    text = " · ".join(f"{median:,.{digits}f}" for median in medians)
    return f"{text} ({medians[1] / medians[0]:.0%})" if len(medians) > 1 else text


def compare(name: str, builds: list[Path], options: argparse.Namespace, directory: Path) -> str:
    """Returns the row of a system."""
    directory.mkdir(parents=True)
    target = SYSTEMS[name].prepare(directory)
    schedules = write_schedules(name, directory / "saved" / target)
    for schedule in schedules[: len(schedules) // SYSTEMS[name].seeds] if options.digests else []:
        if len({trace_digest(schism, target, schedule, directory) for schism in builds}) > 1:
            sys.exit(f"{name}: the builds have different traces of this schedule:\n{schedule.read_text()}")
    rounds = [[measure_case(schism, target, len(schedules), directory) for schism in builds] for _ in range(options.rounds)]
    by_build = [list(figures) for figures in zip(*rounds, strict=True)]
    return f"| {name} | {len(schedules)} | {' | '.join(describe(column, by_build) for column in COLUMNS)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("systems", nargs="*", default=list(SYSTEMS), help=f"some of: {', '.join(SYSTEMS)}")
    parser.add_argument("--older", type=Path, help="the path of a baseline's command")
    parser.add_argument("--newer", type=Path, required=True, help="the path of the command to measure")
    parser.add_argument("--rounds", type=int, default=1, help="print the medians of this number of measurements")
    parser.add_argument("--digests", action="store_true", help="first check that both builds have the same traces")
    options = parser.parse_args()
    builds = [path.resolve() for path in (options.older, options.newer) if path]
    if not all(path.is_file() for path in builds):
        parser.error("--older and --newer must name programs")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    for name in set(options.systems) - set(SYSTEMS):
        parser.error(f"there is no system `{name}`; expected some of: {', '.join(SYSTEMS)}")
    # Sabotage would follow the pass.
    os.environ["SCHISM_SABOTAGE"] = "0"
    print("All but the memory are per case. With two builds, each cell has the older, the newer and their ratio.\n")
    print(f"| system | cases | {' | '.join(COLUMNS)} |\n|---|---|{'---|' * len(COLUMNS)}")
    with tempfile.TemporaryDirectory() as work:
        for name in dict.fromkeys(options.systems):
            print(compare(name, builds, options, Path(work, "runs", name)), flush=True)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
