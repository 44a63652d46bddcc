#!/usr/bin/env bash
# Compares the speed of an openraft application in Schism with a baseline: the bare library on tokio's paused clock.
#
# Both sides run the cases of baselines/src/plan.rs on three nodes, with one thread, the same allocator, and the
# storage of docs/howto/raftkv in real files on tmpfs. Only Schism records the files and checks properties.
usage='openraft.sh [ROUNDS=5] [CASES=1000]'
source "$(dirname "$0")/common.sh"
rounds=${1:-5} cases=${2:-1000}
require_numbers "$rounds" "$cases"

baseline=$(build_baseline bare-openraft)
ours=$(build_bench raftkv_rate)
compare "$rounds" "$baseline" "$ours" "$cases"
