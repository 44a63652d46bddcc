#!/usr/bin/env python3
"""Compares how long a user waits with two release builds, and prints the figures for docs/explanation/performance.md.

Each figure is the median over the seeds. Real times need two idle cores. Memory is the highest sum of the proportional
set sizes of all processes, sampled as often as 3% of a core allow. Results stay in a directory, so that a later call runs
only what is missing.
"""

import argparse
import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from servers.measure import cpu_seconds
from tables import build

ROOT = Path(__file__).resolve().parents[2]
SERVERS = ROOT / "impl-adapter/benches/servers"
FIVE_BUGS = "install-cuts-log-first,torn-tail-kept,snapshots-sorted-as-text,append-error-ignored,large-record-unreadable"
END_OF_CASES = re.compile(r"search +at most.*(the same again|: shrinking )", re.DOTALL)
SAMPLING_SHARE = 0.03
SMALLEST_SEARCH = "--cases=1 --faults=0 --operations=4 --longest-timeout=1s --jobs=1".split()


@dataclass(frozen=True)
class Run:
    real_seconds: float
    cpu_seconds: float
    # With one job, the time until the last case has ended. A check of determinism and shrinking may follow.
    cpu_seconds_of_search: float
    peak_mib: int
    cases: int
    # None without a failure.
    steps: int | None

    @property
    def percent_for_cases(self) -> float:
        """The cases per CPU minute of the whole command, relative to those without shrinking."""
        return 100 * self.cpu_seconds_of_search / self.cpu_seconds

    @property
    def cases_per_cpu_minute(self) -> float:
        return 60 * self.cases / self.cpu_seconds


@dataclass(frozen=True)
class Row:
    # Writes the files of a run into its directory, and returns the arguments of the command.
    prepare: Callable[[Path], list[str]]
    # The field of `Run` that is compared.
    figure: str
    cpu_limit: float = 900


def memory_kib(pid: int | str) -> int:
    directory = Path("/proc", str(pid))
    try:
        own = re.findall(r"(?m)^Pss: +(\d+)", (directory / "smaps_rollup").read_text())
        children = [child for task in directory.glob("task/*/children") for child in task.read_text().split()]
    except OSError:
        return 0
    return sum(map(int, own)) + sum(map(memory_kib, children))


def run(command: list[str], directory: Path, cpu_limit: float) -> Run:
    """Runs the command, and interrupts it at the limit. Its output stays in the directory."""
    start, used, of_search, interrupted = time.monotonic(), 0.0, 0.0, False
    peak_kib, next_sample = 0, start
    with (directory / "report.txt").open("w") as output:
        process = subprocess.Popen(command, cwd=directory, stdout=output, stderr=output)
        try:
            while process.poll() is None:
                time.sleep(0.1)
                used = max(used, cpu_seconds(process.pid))
                if not END_OF_CASES.search(Path(output.name).read_text(errors="replace")):
                    of_search = used
                if time.monotonic() >= next_sample:
                    before = time.process_time()
                    peak_kib = max(peak_kib, memory_kib(process.pid))
                    next_sample = time.monotonic() + (time.process_time() - before) / SAMPLING_SHARE
                if used >= cpu_limit and not interrupted:
                    interrupted = True
                    process.send_signal(signal.SIGINT)
        finally:
            process.terminate()
    elapsed = time.monotonic() - start
    if process.returncode not in (0, 1, 3) and not interrupted:
        sys.exit(f"the command ended with {process.returncode}; see {directory / 'report.txt'}")
    file = directory / "result.json"
    found = json.loads(file.read_text()) if file.exists() else {}
    results = found if isinstance(found, list) else [found]
    failure = results[0].get("counterexample")
    cases = max(it.get("cases", 0) for it in results)
    return Run(elapsed, used, of_search, peak_kib // 1024, cases, failure and failure["steps"])


def raft_server(bugs: str, directory: Path) -> str:
    targets = build("raft-server", directory.parents[1])
    shutil.copy(targets.parent / "kv", directory)
    text = (targets / "correct.toml").read_text()
    (directory / "system.toml").write_text(text.replace("BUG= {here}/..", f"BUG={bugs} {{here}}"))
    return "system.toml"


def shop(directory: Path) -> str:
    shutil.copytree(ROOT / "model/commands/starts/shop", directory, dirs_exist_ok=True)
    file = directory / "system.toml"
    # An older release refuses a later version.
    file.write_text(re.sub(r"(?m)^version .*\n", "", file.read_text()))
    return file.name


def until_report(target: str) -> list[str]:
    return ["check", target, "--jobs=2", "--cases=100000"]


def fixed_search(target: str, cases: int) -> list[str]:
    return ["check", target, "--jobs=1", f"--cases={cases}", "--time=virtual", "--shrink-seconds=1"]


def keep_going(directory: Path) -> list[str]:
    """About two CPU minutes, with the default budget for shrinking."""
    return ["check", raft_server(FIVE_BUGS, directory), "--keep-going", "--jobs=1", "--cases=350"]


def saved_schedules(server: str, target: str, directory: Path) -> list[str]:
    shutil.copytree(SERVERS / server, directory / "saved" / target)
    return ["check", target, "--save=saved", *SMALLEST_SEARCH]


def opensearch(directory: Path) -> list[str]:
    prefix = os.environ.get("OPENSEARCH_PREFIX") or sys.exit("OPENSEARCH_PREFIX must name a conda environment with opensearch")
    shutil.copytree(SERVERS / "opensearch", directory, dirs_exist_ok=True)
    (directory / "prefix").symlink_to(Path(prefix).resolve())
    return ["check", "cluster.toml", "--cases=1", "--jobs=1"]


def self_benchmark(directory: Path) -> list[str]:
    subprocess.run(["cc", "-O1", "-o", directory / "calibrates", SERVERS / "calibrates.c"], check=True)
    return ["run", "--", "./calibrates", "2000000", "0.5"]


ROWS: dict[str, Row] = {
    "etcd-serializable": Row(lambda _: until_report("etcd-serializable"), "real_seconds"),
    "zookeeper": Row(lambda _: until_report("zookeeper"), "real_seconds"),
    "install-cuts-log-first": Row(lambda it: until_report(raft_server("install-cuts-log-first", it)), "real_seconds"),
    "shop": Row(lambda it: until_report(shop(it)), "real_seconds"),
    "rate-raft-server": Row(lambda it: fixed_search(raft_server("", it), 200), "cases_per_cpu_minute"),
    "rate-raft-server-long": Row(lambda it: fixed_search(raft_server("", it), 1000), "cases_per_cpu_minute"),
    "rate-redis-wait": Row(lambda _: fixed_search("redis-wait", 40), "cases_per_cpu_minute"),
    "rate-etcd": Row(lambda _: fixed_search("etcd", 40), "cases_per_cpu_minute"),
    "rate-zookeeper": Row(lambda _: fixed_search("zookeeper", 12), "cases_per_cpu_minute"),
    "rate-mongodb": Row(lambda _: fixed_search("mongodb", 12), "cases_per_cpu_minute"),
    "rate-postgres-sync": Row(lambda _: fixed_search("postgres-sync", 12), "cases_per_cpu_minute"),
    "opensearch": Row(opensearch, "cpu_seconds_of_search"),
    "keep-going": Row(keep_going, "percent_for_cases"),
    "saved-raft-server": Row(lambda it: saved_schedules("raft-server", raft_server("", it), it), "cpu_seconds"),
    "saved-etcd": Row(partial(saved_schedules, "etcd", "etcd"), "cpu_seconds"),
    "self-benchmark": Row(self_benchmark, "cpu_seconds", 30),
}


def measure(schism: Path, row: Row, seed: int, directory: Path) -> Run:
    file = directory / "run.json"
    if not file.exists():
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        arguments = row.prepare(directory)
        if arguments[0] == "check":
            arguments += [f"--seed={seed}", "--json=result.json"]
        file.write_text(json.dumps(asdict(run([str(schism.resolve()), *arguments], directory, row.cpu_limit))))
    return Run(**json.loads(file.read_text()))


def cells(row: Row, runs: list[Run]) -> str:
    figures = [getattr(it, row.figure) for it in runs]
    each = ", ".join(f"{it:.1f}" for it in figures)
    limit = "; reached the CPU limit" if any(it.cpu_seconds >= row.cpu_limit for it in runs) else ""
    steps = ", ".join("no failure" if it.steps is None else str(it.steps) for it in runs)
    return f"{statistics.median(figures):.1f} ({each}{limit}) | {steps} | {max(it.peak_mib for it in runs)}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", default=list(ROWS), help=f"some of: {', '.join(ROWS)}")
    parser.add_argument("--older", type=Path, help="the path of the baseline's command")
    parser.add_argument("--newer", type=Path, help="the path of the command to compare with it")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3])
    parser.add_argument("--results", type=Path, required=True, help="the directory for results and reports")
    options = parser.parse_args()
    commands: dict[str, Path] = {side: path for side in ("older", "newer") if (path := getattr(options, side))}
    if not commands or not all(path.is_file() for path in commands.values()):
        parser.error("--older, --newer or both must name a program")
    for name in set(options.rows) - set(ROWS):
        parser.error(f"there is no row `{name}`; expected some of: {', '.join(ROWS)}")
    # Sabotage follows only a pass, and is no part of any row.
    os.environ["SCHISM_SABOTAGE"] = "0"
    print("| row | figure | command | median (each seed) | steps | peak MiB |\n|---|---|---|---|---|---|")
    for name in options.rows:
        row = ROWS[name]
        for side, schism in commands.items():
            runs = [measure(schism, row, seed, options.results.resolve() / side / f"{name}-{seed}") for seed in options.seeds]
            print(f"| {name} | {row.figure} | {side} | {cells(row, runs)} |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
