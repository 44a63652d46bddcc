#!/usr/bin/env bash
# Compares the speed of a search in an openraft application with a baseline: the bare library in a
# minimal simulation.
#
# The baseline has three nodes, 50 writes, delays, no faults and the system's allocator. Schism runs
# docs/howto/raftkv with 50 operations, 10 power losses and partitions, mimalloc and real files. Its time
# includes more than a second of start-up.
usage='openraft.sh [ROUNDS=5] [CASES=1000]'
source "$(dirname "$0")/common.sh"
rounds=${1:-5} cases=${2:-1000}
require_numbers "$rounds" "$cases"

baseline=$(build_baseline bare-openraft)
ours=$(build_bench raftkv_rate)
compare "$rounds" "$baseline" "$ours" "$cases"
