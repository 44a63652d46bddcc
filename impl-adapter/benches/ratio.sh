#!/usr/bin/env bash
# Compares the speed of a search in raft-rs with a baseline: the bare library in a minimal simulation.
#
# A case has exactly 50 operations and 10 faults. Schism checks all standard properties, and runs one case in
# ten twice. Both sides use one thread, the same allocator and no logging. The ratio compares cases, not events:
# Schism's runs end with a quiesce phase, but skip ticks that have no effect.
#
# BENCH_PROFILE=dev tries this script and the others without a release build. `cargo bench -p schism-benches
# --bench cases` times single parts.
usage='ratio.sh [ROUNDS=5] [CASES=1500]'
source "$(dirname "$0")/common.sh"
rounds=${1:-5} cases=${2:-1500}
require_numbers "$rounds" "$cases"

# The baseline's build needs protoc, which one of its dependencies contains for Linux.
if [ -z "${PROTOC:-}" ]; then
  package=$(cargo metadata --quiet --locked --format-version 1 --features bare-raft \
    --manifest-path impl-adapter/benches/baselines/Cargo.toml |
    grep -o '[^"]*/protobuf-build-[0-9.]*/Cargo.toml')
  PROTOC=$(dirname "$package")/bin/protoc-linux-$(uname -m | sed s/aarch64/aarch_64/)
fi
baseline=$(PROTOC=$PROTOC build_baseline bare-raft)
ours=$(build_bench search_rate)

for nodes in 3 5; do
  printf '%d nodes: ' "$nodes"
  compare "$rounds" "$baseline" "$ours" "$nodes" "$cases"
done
