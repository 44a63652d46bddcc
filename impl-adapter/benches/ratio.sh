#!/usr/bin/env bash
# Compares the speed of raft-rs in Schism with a baseline: the bare library in a minimal simulation.
#
# Both sides run the cases of baselines/src/plan.rs, with one thread, the same allocator and codec, and no
# logging. Only Schism writes a log to a disk and checks properties. It skips ticks that have no effect.
# A search also generates its own cases, learns from them, and runs one in ten twice. Compare it per message.
#
# BENCH_PROFILE=dev tries this script and the others without a release build. `cargo bench -p schism-benches
# --bench cases` times single parts.
usage='ratio.sh [ROUNDS=5] [CASES=1500]'
source "$(dirname "$0")/common.sh"
rounds=${1:-5} cases=${2:-1500}
require_numbers "$rounds" "$cases"

baseline=$(build_baseline bare-raft)
program=$(build_bench search_rate)
search() { "$program" search "$@"; }

for nodes in 3 5; do
  echo "$nodes nodes, the same cases"
  compare "$rounds" "$baseline" "$program" "$nodes" "$cases"
  echo "$nodes nodes, a search"
  compare "$rounds" "$baseline" search "$nodes" "$cases"
done
