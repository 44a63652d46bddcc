"""Measures what a case of a server costs, and where its time goes."""

import mmap
import os
import resource
import sys
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import phases
import waiting
from commands import print_header, print_row

SERVERS = ["raft-server", "redis-wait", "etcd", "postgres-sync"]


@dataclass(frozen=True)
class Search:
    run: waiting.Run
    switches: int
    page_faults: int
    milliseconds: Counter[str]


def switch_seconds() -> float:
    """Two processes on one core hand a byte back and forth. Python's share is measured in one process, and subtracted."""
    rounds, cores = 100_000, os.sched_getaffinity(0)
    (from_parent, to_child), (from_child, to_parent) = os.pipe(), os.pipe()

    def exchange(source: int, destination: int) -> float:
        start = time.perf_counter()
        for _ in range(rounds):
            os.write(destination, b"x")
            os.read(source, 1)
        return time.perf_counter() - start

    os.sched_setaffinity(0, {min(cores)})
    alone = exchange(from_parent, to_child)
    if (child := os.fork()) == 0:
        for _ in range(rounds):
            os.write(to_parent, os.read(from_parent, 1))
        os._exit(0)
    both = exchange(from_child, to_child)
    os.waitpid(child, 0)
    os.sched_setaffinity(0, cores)
    return (both / 2 - alone) / rounds


def page_fault_seconds() -> float:
    pages = 50_000
    with mmap.mmap(-1, pages * mmap.PAGESIZE, flags=mmap.MAP_PRIVATE) as memory:
        memory.madvise(mmap.MADV_NOHUGEPAGE)
        start = time.process_time()
        memory[:: mmap.PAGESIZE] = bytes(pages)
    return (time.process_time() - start) / pages


def search(schism: Path, server: str, directory: Path) -> Search:
    directory.mkdir(parents=True)
    row = waiting.ROWS[f"rate-{server}"]
    command = ["env", "SCHISM_SABOTAGE=0", "SCHISM_TIMINGS=1", str(schism), *row.prepare(directory)]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    run = waiting.run([*command, "--seed=1", "--json=result.json"], directory, row.cpu_limit)
    after, report = resource.getrusage(resource.RUSAGE_CHILDREN), (directory / "report.txt").read_text()
    if run.steps is not None:
        sys.exit(f"{report[-4000:]}\nerror: the search of {server} has failed")
    switches = after.ru_nvcsw + after.ru_nivcsw - before.ru_nvcsw - before.ru_nivcsw
    return Search(run, switches, after.ru_minflt - before.ru_minflt, phases.split_search(report))


def print_tables(schism: Path, directory: Path) -> None:
    # The first round of each is slower, if the virtual machine's memory is not backed yet.
    switch, page_fault = (min(measure() for _ in range(3)) for measure in (switch_seconds, page_fault_seconds))
    print(f"A switch takes {switch * 1e6:.1f} µs, and a page fault {page_fault * 1e6:.1f} µs.\n")
    searches = {server: search(schism, server, directory / "searches" / server) for server in SERVERS}
    print_header("server", "cases", "cases per CPU minute", "peak MiB", "CPU ms", "switches", "page faults", "floor, ms")
    for server, it in searches.items():
        floor = it.switches * switch + it.page_faults * page_fault
        totals = (1000 * it.run.cpu_seconds, it.switches, it.page_faults, 1000 * floor)
        figures = [it.run.cases, it.run.cases_per_cpu_minute, it.run.peak_mib, *(total / it.run.cases for total in totals)]
        print_row(server, *(f"{figure:,.0f}" for figure in figures))
    print()
    print_header("server", *phases.COLUMNS)
    for server, it in searches.items():
        print_row(server, *(f"{it.milliseconds[column] / it.milliseconds.total():.0%}" for column in phases.COLUMNS))
