#!/usr/bin/env python3
"""Measures how many mechanical mutants of real libraries a plain `schism check` catches. See README.md.

It prints a row for each mutant of the sample, and the figures of each library. It fails if a library fails without a mutant.
"""

import argparse
import csv
import filecmp
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

HERE: Path = Path(__file__).resolve().parent
ROOT: Path = HERE.parents[2]
TARGET: Path = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
COPIES: Path = TARGET / "mutation"
MEMORY_MAX: int = 4 << 30
POLL_SECONDS: float = 0.05
# A case that takes this long counts as endless, and a search gets as long again to end.
CASE_SECONDS: int = 2


@dataclass(frozen=True)
class Library:
    name: str
    version: str
    files: str
    # The arguments of each search. They share the time of a mutant equally.
    targets: list[str]
    # Number of mutants, from the lowest hash, whose survivors were known when rules and adapters were last changed.
    tuned_on: int
    sample_size: int


LIBRARIES: list[Library] = [
    Library(
        "raft",
        "0.7.0",
        "raft.rs raft_log.rs log_unstable.rs raw_node.rs read_only.rs tracker.rs tracker/progress.rs "
        "tracker/inflights.rs quorum/majority.rs quorum/joint.rs confchange/changer.rs confchange/restore.rs",
        ["raft-rs-all", "raft-rs-batches", "raft-rs-compacts", "raft-rs-plain", "raft-rs-tight"],
        tuned_on=302,
        sample_size=80,
    ),
    Library(
        "foca",
        "2.0.0",
        "lib.rs member.rs probe.rs broadcast.rs",
        ["foca-five", "foca-grows", "foca"],
        tuned_on=183,
        sample_size=80,
    ),
    Library(
        "omnipaxos",
        "0.2.4",
        "ballot_leader_election.rs sequence_paxos/mod.rs sequence_paxos/leader.rs sequence_paxos/follower.rs "
        "storage/internal_storage.rs util.rs",
        ["omnipaxos", "omnipaxos --nodes=5"],
        tuned_on=160,
        sample_size=80,
    ),
]


@dataclass(frozen=True)
class Search:
    """The end of one search. Its outcome is `passed`, `warned`, `caught` or `crashed`."""

    outcome: str
    rule: str
    cpu_seconds: float
    messages: str


def cargo(*arguments: str) -> str:
    return subprocess.run(["cargo", *arguments], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def copy_if_changed(source: str, destination: str) -> None:
    """Keeps the time of an unchanged file, so that Cargo does not compile its library again."""
    if not (os.path.exists(destination) and filecmp.cmp(source, destination, shallow=False)):
        shutil.copy(source, destination)


def build(options: list[str]) -> None:
    """Builds the command with all mutants, and lists them. Cargo's override `paths` leaves the lock file alone."""
    packages = json.loads(cargo("metadata", "--locked", "--format-version=1"))["packages"]
    listing = ""
    for library in LIBRARIES:
        [package] = [it for it in packages if (it["name"], it["version"]) == (library.name, library.version)]
        with tempfile.TemporaryDirectory() as folder:
            copy = shutil.copytree(Path(package["manifest_path"]).parent, Path(folder) / library.name)
            files = library.files.split()
            listing += cargo("run", "--locked", "--quiet", "--package=schism-mutation", str(copy), *files)
            shutil.copytree(copy, COPIES / library.name, copy_function=copy_if_changed, dirs_exist_ok=True)
    (COPIES / "mutants.tsv").write_text(listing)
    paths = json.dumps([str(COPIES / library.name) for library in LIBRARIES])
    # With the members of .ci/soak, both share one build of the other libraries. The override would also replace the older
    # versions that `schism-known-bugs` needs.
    members = ["--workspace", "--exclude=schism-unit-tests", "--exclude=schism-known-bugs", "--bench=search_rate",
               "--features=schism-cli/omnipaxos"]
    messages = cargo("build", "--locked", "--message-format=json-render-diagnostics", f"--config=paths={paths}",
                     *members, "--bin=schism", *options)
    programs = (Path(it["executable"]) for it in map(json.loads, messages.splitlines()) if it.get("executable"))
    [binary] = [it for it in programs if it.name == "schism"]
    shutil.move(binary, COPIES / "schism")


def cpu_seconds_of(process: int) -> float:
    fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def search(mutant: str, target: str, limit: float) -> Search:
    """Searches until the first failure, which is not shrunk, or until the CPU time is over."""
    command = ["prlimit", f"--as={MEMORY_MAX}", "--core=0", str(COPIES / "schism"), "check", *target.split(),
               "--cases=100000000", "--seed=1", "--jobs=1", "--no-save"]
    environment = os.environ | {"MUTANT": mutant, "SCHISM_CASE_TIMEOUT": f"{CASE_SECONDS}s"}
    with tempfile.TemporaryDirectory() as folder, (Path(folder) / "output").open("w+") as output:
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=output, stderr=output)
        used, is_stopping = 0.0, False
        while process.poll() is None:
            used = cpu_seconds_of(process.pid)
            if used > limit + 2 * CASE_SECONDS or ": found " in Path(output.name).read_text():
                process.kill()
            elif used > limit and not is_stopping:
                is_stopping = True
                process.send_signal(signal.SIGINT)
            time.sleep(POLL_SECONDS)
        text = Path(output.name).read_text()
    failure = r": found (.*?); shrinking|: FAILED, (.*)|(has not ended|STOPPED before the first case)"
    if found := re.search(failure, text):
        return Search("caught", found[1] or found[2] or "a case has no end", used, text)
    if not is_stopping or process.returncode < 0:
        return Search("crashed", f"exit {process.returncode}: {text.strip().splitlines()[-1:]}", used, text)
    warnings = sorted(set(re.findall(r"^  warning +([a-z-]+):", text, re.MULTILINE)))
    return Search("warned" if warnings else "passed", " ".join(warnings), used, text)


def reached_mutants(library: Library, seconds: float) -> dict[str, set[str]]:
    """For each target, the mutants that would change a decision. With the others, a search is that of the library."""
    reached = {}
    for target in library.targets:
        # Printing slows this search a little, and it must run at least the cases of the later ones.
        result = search("none", target, 1.5 * seconds / len(library.targets))
        if result.outcome != "passed":
            sys.exit(f"error: {target} does not pass without a mutant:\n{result.messages}")
        reached[target] = set(re.findall(r"^reached (\S+)", result.messages, re.MULTILINE))
    return reached


def measure(mutant: str, reached: dict[str, set[str]], seconds: float) -> tuple[str, str, float]:
    """The outcome of a mutant, the rule that has noticed it, and the CPU seconds until then."""
    used, outcome, rule = 0.0, "not reached", ""
    for target in (it for it in reached if mutant in reached[it]):
        result = search(mutant, target, seconds / len(reached))
        used += result.cpu_seconds
        if result.outcome in ("caught", "crashed"):
            return result.outcome, result.rule, used
        if outcome != "warned":
            outcome, rule = result.outcome.replace("passed", "survived"), result.rule
    return outcome, rule, used


def sample(library: Library, names: set[str]) -> list[str]:
    """The mutants with the lowest hashes after those that were used for tuning."""
    own = [name for name in names if name.startswith(f"{library.name}/")]
    own.sort(key=lambda name: hashlib.sha256(name.encode()).digest())
    return sorted(own[library.tuned_on:][:library.sample_size])


def print_figures(outcomes: dict[str, str]) -> None:
    with (HERE / "survivors.tsv").open() as file:
        labels = {row["mutant"]: row["label"] for row in csv.DictReader(file, delimiter="\t")}
    counts = Counter(
        outcome if outcome in ("caught", "warned", "crashed") else f"{outcome}: {labels.get(name, 'no label')}"
        for name, outcome in outcomes.items()
    )
    for outcome, count in sorted(counts.items()):
        print(f"# {count:4} {outcome}")
    # A mutant without a label may be harmful.
    missed = counts["warned"] + counts["crashed"] + sum(
        count for outcome, count in counts.items() if outcome.endswith(("harmful", "no label")))
    print(f"# {counts['caught']} of {counts['caught'] + missed} harmful mutants fail a check")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--library", choices=[it.name for it in LIBRARIES], help="measure only this one")
    parser.add_argument("--seconds", type=float, default=8, help="CPU seconds for each mutant")
    parser.add_argument("--profile", default="release", help="Cargo's profile")
    parser.add_argument("--no-build", action="store_true", help="use the last build")
    parser.add_argument("mutants", nargs="*", help="measure these instead of the sample")
    options = parser.parse_args()
    if not options.no_build:
        build([f"--profile={options.profile}"])
    known = {line.partition("\t")[0] for line in (COPIES / "mutants.tsv").read_text().splitlines()}
    if unknown := sorted(set(options.mutants) - known):
        sys.exit(f"error: {COPIES / 'mutants.tsv'} does not list {unknown[0]}")
    for library in LIBRARIES:
        own = [name for name in options.mutants or sample(library, known) if name.startswith(f"{library.name}/")]
        if not own or options.library not in (None, library.name):
            continue
        reached, outcomes = reached_mutants(library, options.seconds), {}
        for name in own:
            outcomes[name], rule, used = measure(name, reached, options.seconds)
            print(name, outcomes[name], f"{used:.1f}", rule, sep="\t", flush=True)
        print_figures(outcomes)


if __name__ == "__main__":
    main()
