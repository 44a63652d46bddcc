#!/usr/bin/env bash
# Compares the speed of schism-tokio with a baseline: the same service and requests in turmoil, with its
# default tick of 1 ms.
usage='tokio.sh [ROUNDS=5] [CASES=200]'
source "$(dirname "$0")/common.sh"
rounds=${1:-5} cases=${2:-200}
require_numbers "$rounds" "$cases"

program=$(build --manifest-path impl-adapter/tokio/services/Cargo.toml \
  --target-dir "${CARGO_TARGET_DIR:-target/services}" --workspace --bench beside_turmoil)
in_turmoil() { "$program" turmoil "$@"; }
in_schism() { "$program" schism "$@"; }
compare "$rounds" in_turmoil in_schism "$cases"
