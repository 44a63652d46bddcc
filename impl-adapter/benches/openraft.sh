#!/usr/bin/env bash
# Compares the speed of a search in an openraft application with a baseline: the bare library in a
# minimal simulation.
usage='openraft.sh [ROUNDS=5] [CASES=1000]'
source "$(dirname "$0")/common.sh"
rounds=${1:-5} cases=${2:-1000}
require_numbers "$rounds" "$cases"

baseline=$(build_baseline bare-openraft)
ours=$(build_bench raftkv_rate)
compare "$rounds" "$baseline" "$ours" "$cases"
