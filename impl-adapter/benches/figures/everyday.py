"""Searches both versions of each small system of the blind test."""

import json
import shutil
import subprocess
from pathlib import Path

from commands import ROOT, Cost, print_header, print_row, run, running


def search(schism: Path, directory: Path, version: str, *options: str) -> tuple[dict, Cost]:
    flags = [*options, "--seed=1", "--jobs=1", "--shrink-seconds=1", "--save=saved", f"--json={version}.json"]
    cost = Cost()
    with running([schism, "check", f"{version}.toml", *flags], directory, directory / f"{version}.txt", cost):
        pass
    return json.loads((directory / f"{version}.json").read_text()), cost


def print_table(schism: Path, directory: Path) -> None:
    copy = shutil.copytree(ROOT / "impl-adapter/known-bugs/everyday", directory / "everyday")
    run(["make"], copy)
    print_header("system", "with the bug", "cases", "CPU s", "its schedule on the correct version", "correct", "cases", "CPU s")
    for system in sorted(file.parent for file in copy.glob("*/bug.toml")):
        good, good_cost = search(schism, system, "good", "--cases=60")
        bug, bug_cost = search(schism, system, "bug")
        commands = ([str(schism), "replay", str(file), "--target=good.toml", "--no-neighbours"] for file in system.glob("saved/bug*/*.schedule"))
        codes = ", ".join(f"exit {subprocess.run(it, cwd=system, capture_output=True).returncode}" for it in commands)
        print_row(system.name, bug["verdict"], bug["cases"], f"{bug_cost.cpu_seconds:.0f}", codes,
                  good["verdict"], good["cases"], f"{good_cost.cpu_seconds:.0f}")
