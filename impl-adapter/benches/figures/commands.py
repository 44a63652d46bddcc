"""Runs commands, and measures their cost."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]

Command = list[str | Path]


@dataclass
class Cost:
    """The CPU time of a command and its descendants, and the peak memory of the largest of them."""

    cpu_seconds: float = 0
    peak_mib: float = 0


@contextmanager
def running(command: Command, directory: Path, log: Path, cost: Cost, **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """Starts a command. At the end of the block, it waits for the command and fills in its cost."""
    with log.open("w") as output:
        process = subprocess.Popen(command, cwd=directory, env=os.environ | variables, stdout=output, stderr=output)
    try:
        yield process
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    finally:
        process.terminate()
    cost.cpu_seconds, cost.peak_mib = usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def run(command: Command, directory: Path, code: int = 0, **variables: str) -> Cost:
    """Ends the script unless the command exits with this code."""
    cost = Cost()
    with tempfile.NamedTemporaryFile() as file:
        log = Path(file.name)
        with running(command, directory, log, cost, **variables) as process:
            pass
        if process.returncode != code:
            words = " ".join(map(str, command))
            sys.exit(f"{log.read_text(errors='replace')[-4000:]}\nerror: `{words}` exited with {process.returncode}, not {code}")
    return cost


def print_row(*cells: object) -> None:
    print(f"| {' | '.join(map(str, cells))} |", flush=True)


def print_header(*cells: str) -> None:
    print_row(*cells)
    print("|---" * len(cells) + "|")
