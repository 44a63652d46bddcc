#!/usr/bin/env python3
"""Measures each figure of docs/explanation/performance.md and power.md for the last commit, and prints their tables.

The parts of performance.md need an idle machine. Builds and reports stay in the work directory, and later calls reuse the
builds. .ci/programs installs the servers.
"""

import argparse
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "known-bugs"))
import everyday  # noqa: E402
import interfaces  # noqa: E402
import searches  # noqa: E402
import user_crate  # noqa: E402
from commands import ROOT, print_header, print_row, run  # noqa: E402

BENCHES, KNOWN_BUGS = ROOT / "impl-adapter/benches", ROOT / "impl-adapter/known-bugs"


@dataclass(frozen=True)
class Work:
    schism: Path
    directory: Path
    rows: list[str]

    def empty_directory(self, name: str) -> Path:
        path = self.directory / name
        shutil.rmtree(path, ignore_errors=True)
        path.mkdir()
        return path


def call(*command: str | Path) -> None:
    subprocess.run(command, cwd=ROOT, check=True)


def install(work: Work) -> None:
    command = ["cargo", "install", "--locked", "--git", user_crate.URL, "schism-cli"]
    cost = run([*command, "--force", "--root", work.directory], work.directory)
    print_header("build", "CPU s", "MiB")
    print_row("`cargo install`", f"{cost.cpu_seconds:,.0f}", f"{cost.peak_mib:,.0f}")


def example(work: Work) -> None:
    cost = user_crate.create(work.empty_directory("user") / "demo")
    print_header("build", "CPU s", "MiB")
    print_row("the first `cargo test`", f"{cost.cpu_seconds:,.0f}", f"{cost.peak_mib:,.0f}")


def sizes(work: Work) -> None:
    (work.directory / "user").mkdir(exist_ok=True)
    interfaces.print_rows(work.schism, work.directory / "user/demo", work.rows)


def overhead(_: Work) -> None:
    call(BENCHES / "ratio.sh", "3", "700")
    call(BENCHES / "tokio.sh", "3", "60")


def reports(work: Work) -> None:
    rows = ["etcd-serializable", "install-cuts-log-first", "shop", "zookeeper"]
    call(KNOWN_BUGS / "waiting.py", *rows, "--newer", work.schism, "--seeds=1", "--results", work.empty_directory("reports"))


def published(work: Work) -> None:
    """The other published bugs need versions of the servers that .ci/programs does not install."""
    flags = ["--seeds=1", "--cpu-seconds=120", "--shrink-seconds=1"]
    call(KNOWN_BUGS / "servers/measure.py", "etcd-20418", "nats-7549", "redis-3487", *flags, "--schism", work.schism)


def mutants(_: Work) -> None:
    """An installed command lacks two of the libraries. With these members, the other parts share this build."""
    members = ["--workspace", "--exclude=schism-unit-tests", "--bin=schism", "--bench=search_rate"]
    call("cargo", "build", "--release", "--locked", *members, "--features=schism-cli/topic-log,schism-cli/omnipaxos")
    schism = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release/schism"
    call(schism, "calibrate", "--seeds=3", "--healthy=1000", "--seconds=60", "--markdown=docs/explanation/mutants.txt")


PARTS: dict[str, Callable[[Work], None]] = {
    "install": install,
    "example": example,
    "sizes": sizes,
    "overhead": overhead,
    "reports": reports,
    "searches": lambda work: searches.print_tables(work.schism, work.empty_directory("searches")),
    "everyday": lambda work: everyday.print_table(work.schism, work.empty_directory("everyday")),
    "published": published,
    "planted": lambda work: call(KNOWN_BUGS / "tables.py", "held-out", "--schism", work.schism),
    "mutants": mutants,
    "mechanical": lambda _: call(KNOWN_BUGS / "mutation/measure.py"),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", default=list(PARTS), help=f"some of: {', '.join(PARTS)}")
    parser.add_argument("--work", type=Path, required=True, help="a directory outside of any Cargo workspace")
    parser.add_argument("--schism", type=Path, help="the command (default: the one of the part `install`)")
    parser.add_argument("--rows", nargs="+", choices=interfaces.ROWS, default=list(interfaces.ROWS), help="of the part `sizes`")
    options = parser.parse_args()
    for name in set(options.parts) - set(PARTS):
        parser.error(f"there is no part `{name}`; expected some of: {', '.join(PARTS)}")
    options.work.mkdir(parents=True, exist_ok=True)
    work = Work((options.schism or options.work / "bin/schism").resolve(), options.work.resolve(), options.rows)
    for name in options.parts:
        if name not in ("install", "example", "overhead", "mutants", "mechanical") and not work.schism.is_file():
            parser.error(f"there is no program {work.schism}; run the part `install` first, or pass --schism")
        print(f"\n## {name}\n", flush=True)
        PARTS[name](work)


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)
    except KeyboardInterrupt:
        sys.exit(130)
