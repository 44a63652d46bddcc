#!/usr/bin/env bash
# Measures how fast the test of `mystore` finds bugs. Applies the patches in this folder to the store, one
# at a time, and searches with the seeds 1, 2 and 3: first with the claim of the test, then with all faults.
# Prints a row for each patch, with the first failing case of each search. To measure only some patches, pass their
# paths as arguments. CASES sets the number of cases for each search; the default is that of a test.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ $# -gt 0 ] || set -- "$here"/*.patch
patches=()
for patch; do patches+=("$(realpath "$patch")"); done
root=$(git -C "$here" rev-parse --show-toplevel)
copy=$(mktemp -d)
trap 'git -C "$root" worktree remove --force "$copy/store" && rm -rf "$copy"' EXIT
git -C "$root" worktree add --quiet --detach "$copy/store"
cd "$copy/store"
export CARGO_TARGET_DIR="$copy/target" PROPTEST_CASES=${CASES:-5000} PROPTEST_MAX_SHRINK_ITERS=0
export SCHISM_SABOTAGE=0 SCHISM_VERBOSE=1 NO_COLOR=1

# search SEED: prints the number of the failing case and the failure, or a dash if no case failed.
search() {
  local report
  rm -rf docs/howto/mystore/proptest-regressions proptest-regressions/mystore
  report=$(PROPTEST_RNG_SEED=$1 cargo test --quiet -p mystore --test faults -- --nocapture 2>&1 || true)
  if grep -q ': FAILED,' <<<"$report"; then
    local what number
    what=$(sed -n '/: FAILED,/,/^$/p' <<<"$report" | tr '\n' ' ' | sed 's/.*: FAILED, *//; s/  *$//')
    number=$(sed -n 's/^ *found *in case \([0-9,]*\) of.*/\1/p' <<<"$report")
    printf '%s|%s\n' "$number" "$what"
  elif grep -q ': passed' <<<"$report"; then
    printf -- '–|\n'
  else
    printf '%s\n' "$report" >&2
    exit 1
  fi
}

for file in "${patches[@]}"; do
  git checkout --quiet -- . && git apply "$file"
  row="| $(head -n 1 "$file") |" found="" numbers=""
  for claim in 'Nemesis::new().power_loss().partitions()' 'Nemesis::everything()'; do
    sed -i "s/\.survives(.*)$/.survives($claim)/" docs/howto/mystore/tests/faults.rs
    cell=""
    for seed in 1 2 3; do
      IFS='|' read -r number what < <(search "$seed")
      cell="${cell:+$cell · }$number"
      found="$found${what%%:*}"$'\n'
    done
    numbers="$numbers $cell |"
  done
  found=$(sort <<<"$found" | uniq -c | sort -rn | sed 's/^ *[0-9]* *//' | { grep . || true; } | paste -sd, | sed 's/,/, /g')
  printf '%s %s |%s\n' "$row" "${found:-nothing}" "$numbers"
done
