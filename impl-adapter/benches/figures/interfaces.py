"""Measures each interface that users call, at its usual size and at ten times that."""

import json
import os
import random
import re
import shutil
import signal
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from commands import ROOT, Command, Cost, print_header, print_row, run, running
from user_crate import build_sized_tests

SEARCH = ["--seed=1", "--jobs=1"]


@dataclass(frozen=True)
class Setting:
    schism: Path
    crate: Path
    # It is empty, and only for this measurement.
    directory: Path

    def run(self, *arguments: str | Path, code: int = 0) -> Cost:
        return run([self.schism, *arguments], self.directory, code)


@dataclass(frozen=True)
class Row:
    label: str
    size: int
    unit: str
    measure: Callable[[Setting, int], Cost]


def cargo_test(name: str, cases: int, setting: Setting, size: int) -> Cost:
    """Runs the test's program, because Cargo's own time does not depend on the size."""
    command: Command = [build_sized_tests(setting.crate)[name], "--exact", "sized"]
    variables = {"SIZE": str(size), "PROPTEST_CASES": str(cases), "PROPTEST_RNG_SEED": "1"}
    return run(command, setting.crate, 0, **variables)


def model_test(setting: Setting, states: int) -> Cost:
    """With n writes, the model has (n + 1)(n + 2)(n + 3) / 6 states."""
    return cargo_test("model", 0, setting, round((6 * states) ** (1 / 3)) - 2)


def small_server(setting: Setting) -> str:
    source = ROOT / "impl-adapter/benches/servers/deltas"
    shutil.copy(source / "system.toml", setting.directory)
    run(["cc", "-O2", "-pthread", "-o", "deltas", source / "deltas.c"], setting.directory)
    return "system.toml"


def check_nodes(setting: Setting, operations: int) -> Cost:
    return setting.run("check", "raft-rs", *SEARCH, "--cases=500", f"--operations={operations}")


def check_server(setting: Setting, cases: int) -> Cost:
    return setting.run("check", "redis-aof", *SEARCH, f"--cases={cases}")


def failing_schedule(setting: Setting, steps: int) -> Path:
    """Random requests, after which a follower that reads locally is cut off, and returns an old value."""
    draws = random.Random(1)
    lines = ["# target mutant:follower-local-read", "nodes 3  quiet  survives partitions", "@elected  c0 -> leader  get k1"]
    for value in range(1, steps - 3):
        operation = draws.choice(["get k{}", f"put k{{}} {value}"]).format(draws.randint(1, 3))
        lines.append(f"@+5ms  c{value % 3} -> leader  {operation}")
    lines += ["@+20ms  isolate n3", f"@+0ms  c1 -> leader  put k1 {steps}", f"@acked {steps - 1}  c1 -> n3  get k1"]
    file = setting.directory / "failure.schedule"
    file.write_text("\n".join(lines) + "\n")
    return file


def replay(setting: Setting, steps: int) -> Cost:
    return setting.run("replay", failing_schedule(setting, steps), code=1)


def shrink(setting: Setting, steps: int) -> Cost:
    return setting.run("shrink", failing_schedule(setting, steps), "--jobs=1")


def history(setting: Setting, operations: int) -> Cost:
    """Ten clients read and write five registers. Each operation takes effect when it ends."""
    draws, registers = random.Random(1), dict[int, int]()
    pending: dict[int, tuple[str, int, int | None]] = {}
    with (setting.directory / "history.jsonl").open("w") as file:
        for event in range(2 * operations):
            process = draws.randrange(10)
            if process in pending:
                kind, (function, key, value) = "ok", pending.pop(process)
                if value is not None:
                    registers[key] = value
                value = registers.get(key)
            else:
                kind, (function, value), key = "invoke", draws.choice([("read", None), ("write", event)]), draws.randrange(5)
                pending[process] = (function, key, value)
            print(json.dumps({"process": process, "type": kind, "f": function, "key": key, "value": value}), file=file)
    return setting.run("history", file.name)


def matrix(setting: Setting, cases: int) -> Cost:
    return setting.run("matrix", "raft-rs", "--jobs=1", "--only=network", f"--cases={cases}")


def report(setting: Setting, runs: int) -> Cost:
    """Half of the runs have failed."""
    setting.run("check", "mutant:follower-local-read", *SEARCH, "--no-save", "--store=runs/failed", code=1)
    setting.run("check", "raft-rs", *SEARCH, "--cases=100", "--store=runs/passed")
    for kind in ("failed", "passed"):
        for number in range(1, runs // 2):
            shutil.copytree(setting.directory / "runs" / kind, setting.directory / f"runs/{kind}-{number}", symlinks=True)
    return setting.run("report", "runs", code=1)


def explorer(setting: Setting, steps: int) -> Cost:
    """Requests the states that the page needs to open at the failure: those after each prefix of its path."""
    cost, log = Cost(), setting.directory / "explorer.txt"
    command: Command = [setting.schism, "explore", failing_schedule(setting, steps), "--port=0"]
    with running(command, setting.directory, log, cost) as process:
        while "Ctrl-C" not in log.read_text() and process.poll() is None:
            time.sleep(0.05)
        opening = re.search(r"(http://\S+)/#/steps/(\S+)", log.read_text())
        if not opening:
            sys.exit(f"{log.read_text()}\nerror: the Explorer has not opened at a failure")
        opener, path = urllib.request.build_opener(urllib.request.ProxyHandler({})), opening[2].split("/")
        for length in range(len(path) + 1):
            with opener.open("/".join([f"{opening[1]}/.states", *path[:length]])) as response:
                response.read()
        os.kill(process.pid, signal.SIGTERM)
    return cost


ROWS = {
    "node": Row("`cargo test`, a node: 1,000 cases", 50, "operations each", partial(cargo_test, "node", 1000)),
    "model": Row("`cargo test`, a model", 1_000_000, "states", model_test),
    "service": Row("`cargo test`, a tokio service: 50 cases", 20, "operations each", partial(cargo_test, "service", 50)),
    "storage": Row("`cargo test`, a crash test: 50 cases", 50, "transitions each", partial(cargo_test, "storage", 50)),
    "check": Row("`check raft-rs`: 500 cases", 50, "operations each", check_nodes),
    "check-server": Row("`check redis-aof`", 40, "cases", check_server),
    "replay": Row("`replay`", 100, "steps", replay),
    "shrink": Row("`shrink`", 100, "steps", shrink),
    "history": Row("`history`", 100_000, "operations", history),
    "matrix": Row("`matrix raft-rs --only network`", 300, "cases a row", matrix),
    "report": Row("`report`", 100, "runs", report),
    "explorer": Row("the Explorer, until its page shows the failure", 10, "steps", explorer),
}


def print_rows(schism: Path, crate: Path, names: list[str]) -> None:
    print_header("interface", "usual size", "CPU s", "at 10 times", "growth", "MiB", "at 10 times")
    for row in (ROWS[name] for name in names):
        costs = []
        for size in (row.size, 10 * row.size):
            with tempfile.TemporaryDirectory() as directory:
                costs.append(row.measure(Setting(schism, crate, Path(directory)), size))
        seconds = [it.cpu_seconds for it in costs]
        cells = [*(f"{it:.2g}" if it < 10 else f"{it:.0f}" for it in seconds), f"{seconds[1] / seconds[0]:.1f}"]
        print_row(row.label, f"{row.size:,} {row.unit}", *cells, *(f"{it.peak_mib:,.0f}" for it in costs))
