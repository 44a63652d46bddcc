#!/usr/bin/env python3
"""Searches servers for unknown bugs, and prints the table for docs/FINDINGS.md.

The target files in the folder `hunt` claim what the servers' documents promise. None of these gives a time for
`available`, so the files allow at least ten election timeouts. The comment `# needs` names a version, which is installed
as by `replay.py`. The findings of the same version are marked as known. A search runs on one thread, and goes on after
a failure.
"""

import argparse
import json
import re
import sys
import tomllib
from pathlib import Path

from measure import HERE, prepare, run_search
from replay import FOUND, NotInstalled, comments_of, folder_of, install, search_path, write_target


def mark_findings(needs: str, saved: Path) -> None:
    """Copies the findings in this version to the folder of saved failures, as known ones."""
    saved.mkdir(parents=True)
    for schedule in FOUND.glob("*.schedule"):
        if comments_of(schedule)["needs"] == needs:
            text = re.sub(r"^# target .*$", f"# known-failure {schedule.stem}", schedule.read_text(), flags=re.M)
            (saved / schedule.name).write_text(text)


def hunt(target: Path, options: argparse.Namespace, folder: Path) -> dict:
    """Searches one server, and returns the result of `--json`."""
    needs = comments_of(target)["needs"]
    origin, *packages = needs.split()
    programs = folder_of(packages, options.programs)
    install(origin, packages, programs)
    folder.mkdir()
    (folder / target.name).write_text(f"extends = {json.dumps(str(write_target(target, programs, None)))}\n")
    mark_findings(needs, folder / "saved" / target.name)
    flags = ["--keep-going", "--save=saved", f"--seed={options.seed}", f"--shrink-seconds={options.shrink_seconds}"]
    command = ["env", f"PATH={search_path(programs)}", options.schism, "check", target.name, *flags]
    result = run_search(command, folder / "search", options.cpu_seconds, until_failure=False)[1]
    # After a failure, the JSON counts only the cases up to it.
    total = re.search(r"distinct failures? in ([\d,]+) case", (folder / "search.txt").read_text())
    return result | {"cases": int(total[1].replace(",", ""))} if total else result


def row(target: Path, result: dict) -> str:
    """One line of the table."""
    claim = tomllib.loads(target.read_text())
    failures = [f"{it['status']}: {it['clause']} ({it['cases']})" for it in result["failures"] if it["cases"]]
    if result["cases_unknown"]:
        failures.append(f"no verdict (at least {result['cases_unknown']})")
    cells = [
        comments_of(target)["needs"].split()[1],
        "; ".join(claim[key] for key in ("promise", "survives", "available") if key in claim),
        f"{result['cases']:,}",
        "; ".join(failures) or "no failure",
    ]
    return f"| {' | '.join(cells)} |"


def main() -> None:
    known = sorted(file.stem for file in HERE.glob("hunt/*.toml"))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", nargs="*", default=known)
    parser.add_argument("--cpu-seconds", type=float, default=1200, help="the time for each server")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--shrink-seconds", type=int, default=120)
    parser.add_argument("--programs", type=Path, default="target/findings", help="the folder for servers")
    options, folder = prepare(parser)
    options.programs = options.programs.resolve()
    for server in set(options.servers) - set(known):
        parser.error(f"there is no server `{server}`; expected some of: {', '.join(known)}")
    print("| server | claim | cases | result |\n|---|---|---|---|")
    for server in options.servers:
        target = HERE / "hunt" / f"{server}.toml"
        try:
            print(row(target, hunt(target, options, folder / server)), flush=True)
        except NotInstalled as error:
            sys.exit(f"{server} is not installed: {error}")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
