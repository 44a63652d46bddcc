#!/usr/bin/env bash
# Compares the speed of schism-tokio with a baseline: turmoil, with its default tick of 1 ms.
#
# Both sides run the cases of baselines/src/plan.rs on the service of docs/howto/counters. Only Schism checks
# properties. turmoil pays for each tick and Schism for each system call, so the script tries two paces.
usage='tokio.sh [ROUNDS=5] [CASES=200]'
source "$(dirname "$0")/common.sh"
rounds=${1:-5} cases=${2:-200}
require_numbers "$rounds" "$cases"

program=$(build --manifest-path impl-adapter/tokio/services/Cargo.toml \
  --target-dir "${CARGO_TARGET_DIR:-target/services}" --workspace --bench beside_turmoil)
# The service prints a line for each retry.
in_turmoil() { "$program" turmoil "$@" 2>"$work/log" || { tail "$work/log" >&2 && return 1; }; }
in_schism() { "$program" schism "$@"; }
for gap in 20 80; do
  echo "an operation every $gap ms"
  compare "$rounds" in_turmoil in_schism "$gap" "$cases"
done
