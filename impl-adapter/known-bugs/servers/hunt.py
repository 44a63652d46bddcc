#!/usr/bin/env python3
"""Searches servers for unknown bugs, and prints the table for docs/FINDINGS.md.

The target files in the folder `hunt` claim what the servers' documents promise. None of these gives a time for
`available`, so the files allow at least ten election timeouts. A search runs on one thread. After a
failure, the next seed gets the CPU time that is left. The servers must be in PATH or in the folder of `--programs`.
"""

import argparse
import re
import subprocess
import sys
import tomllib
from collections import Counter
from pathlib import Path

from measure import HERE, Search, prepare, search

# The first version number that these commands print is that of the server.
VERSION_COMMANDS: dict[str, str] = {
    "consul": "consul version",
    "dqlite": "ldd $(command -v dqlite-demo) | grep -o '/[^ ]*libdqlite[^ ]*' | xargs dpkg-query -S | cut -d: -f1 | xargs dpkg-query -W",
    "etcd": "etcd --version",
    "minio": "minio --version",
    "mongodb": "mongod --version",
    "nats": "PATH=$PATH:/usr/sbin nats-server --version",
    "valkey": "valkey-server --version",
    "zookeeper": "java -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.version.VersionInfoMain",
}


def version(server: str) -> str:
    printed = subprocess.run(VERSION_COMMANDS[server], shell=True, capture_output=True, text=True, check=False).stdout
    number = re.search(r"\d+([.-]\d+){2}", printed)
    return number[0] if number else "unknown"


def hunt(target: Path, options: argparse.Namespace, folder: Path) -> list[Search]:
    searches: list[Search] = []
    while (left := options.cpu_seconds - sum(it.cpu_seconds for it in searches)) > 0:
        searches.append(search(str(target), len(searches) + 1, left, options, folder))
    return searches


def row(target: Path, searches: list[Search]) -> str:
    """One line of the table. The share of the code is the largest of one search."""
    claim = tomllib.loads(target.read_text())
    codes = [it.result["code"] for it in searches if it.result.get("code")]
    code = max(codes, key=lambda it: it["reached"], default=None)
    results = Counter(it.clause for it in searches if it.clause)
    results["no verdict"] = sum(it.result["cases_unknown"] for it in searches)
    cells = [
        target.stem,
        version(target.stem),
        "; ".join(claim[key] for key in ("promise", "survives", "available") if key in claim),
        f"{sum(it.cases for it in searches):,}",
        f"{code['reached'] / code['functions']:.0%} of {code['functions']:,}" if code else "not counted",
        "; ".join(f"{result} ({count})" for result, count in results.most_common() if count) or "no failure",
    ]
    return f"| {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", nargs="*", default=list(VERSION_COMMANDS))
    parser.add_argument("--cpu-seconds", type=float, default=1200, help="the time for each server")
    options, folder = prepare(parser)
    for server in set(options.servers) - set(VERSION_COMMANDS):
        parser.error(f"there is no server `{server}`; expected some of: {', '.join(VERSION_COMMANDS)}")
    print("| server | version | claim | cases | functions that ran | result |\n|---|---|---|---|---|---|")
    for server in options.servers:
        target = HERE / "hunt" / f"{server}.toml"
        print(row(target, hunt(target, options, folder)), flush=True)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
