#!/usr/bin/env python3
"""Installs the libraries of the target files in this directory, checks each file, and prints a row for it.

The first line of a file names its libraries: `# needs  pypi PACKAGE...` or `# needs  npm PACKAGE...`. They go to
`target/bug` or `target/good` beside the file, and its report goes to `target/bug.txt` or `target/good.txt`.
The exit code is 1 if a `bug.toml` does not fail, or a `good.toml` does not pass.
"""

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
VERDICTS = {0: "passes", 1: "fails", 3: "inconclusive"}


def install(target: Path) -> None:
    needs = target.read_text().splitlines()[0]
    origin, *packages = needs.split()[2:]
    directory = target.parent / "target" / target.stem
    marker = directory / "installed"
    if marker.exists() and marker.read_text() == needs:
        return
    command = {
        "pypi": ["python3", "-m", "pip", "install", "--quiet", "--upgrade", "--target"],
        "npm": ["npm", "install", "--silent", "--ignore-scripts", "--no-audit", "--legacy-peer-deps", "--prefix"],
    }[origin]
    subprocess.run([*command, str(directory), *packages], check=True)
    marker.write_text(needs)


def check(schism: str, target: Path, options: list[str]) -> bool:
    """Prints the row of a target file, and returns whether its verdict is the expected one."""
    report = target.parent / "target" / f"{target.stem}.txt"
    result = report.with_suffix(".json")
    result.unlink(missing_ok=True)
    command = [schism, "check", target.name, "--no-save", "--json", str(result), *options]
    with report.open("w") as output:
        code = subprocess.run(command, cwd=target.parent, stdout=output, stderr=output).returncode
    found = json.loads(result.read_text()) if result.exists() else {}
    schedule = (found.get("counterexample") or {}).get("schedule", "")
    steps = "; ".join(" ".join(line.split()) for line in schedule.splitlines()[1:])
    print(target.relative_to(HERE), VERDICTS.get(code, "error"), found.get("cases", ""), steps, sep="\t", flush=True)
    return code == (1 if target.stem == "bug" else 0)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Other options are passed to `schism check`.")
    parser.add_argument("--schism", default="schism", help="the command to measure")
    parser.add_argument("--only", default="*/*.toml", help="a pattern for the files, such as 'knex/*.toml'")
    parser.add_argument("--install", action="store_true", help="install the libraries, and check nothing")
    arguments, options = parser.parse_known_args()
    schism = os.path.abspath(arguments.schism) if "/" in arguments.schism else arguments.schism
    targets = sorted(HERE.glob(arguments.only))
    if not targets:
        parser.error(f"no file matches {arguments.only}")
    for target in targets:
        install(target)
    return 0 if arguments.install or all([check(schism, target, options) for target in targets]) else 1


if __name__ == "__main__":
    sys.exit(main())
