#!/usr/bin/env bash
# Measures the checkers of transactions, sets and counters on Linux, and prints the tables of
# docs/reference/isolation.txt. Set AWDIT to the absolute path of that program to compare with it.
usage="isolation.sh [ROUNDS [OPERATIONS]]"
source "$(dirname "$0")/../../../impl-adapter/benches/common.sh"
require_numbers "$@"
declare -ir rounds=${1:-3} count=${2:-1000000}
bench=$(build -p schism-history --features formats --bench isolation)

# median FILE COLUMN
median() { median_of <(cut -d ' ' -f "$2" "$work/$1"); }

echo "| workload | CPU time | / reading alone | / a tenth of the size | peak memory |"
echo "|---|---|---|---|---|"
for workload in list-append rw-register set counter; do
  "$bench" write "$workload" $((count / 10)) "$work/small.edn"
  "$bench" write "$workload" "$count" "$work/large.edn"
  rm -f "$work/small" "$work/large"
  for _ in $(seq "$rounds"); do
    for size in small large; do
      "$bench" check "$workload" strict-serializable "$work/$size.edn" >>"$work/$size"
    done
  done
  echo "$workload $(median large 2) $(median large 1) $(median small 2) $(median large 3)" |
    awk '{ printf "| %s | %.1f s | %.1f | %.1f | %d MB |\n", $1, $2, $2 / $3, $2 / $4, $5 }'
done

[ -n "${AWDIT:-}" ] || exit 0
file=$work/sessions.txt
"$bench" write rw-register "$count" "$file"
peer() { "$AWDIT" check --format test --isolation "$1" "$file" >"$work/verdict"; }
printf '\n| level | Schism | AWDIT / Schism |\n|---|---|---|\n'
for level in read-committed read-atomic causal; do
  rm -f "$work/ours" "$work/peer"
  for _ in $(seq "$rounds"); do
    cpu "$bench" check rw-register "$level" "$file" >>"$work/ours"
    cpu peer "$level" >>"$work/peer"
    grep -q '^Consistent' "$work/verdict" || { echo "AWDIT rejects $level" >&2 && exit 1; }
  done
  echo "$level $(median ours 1) $(median peer 1)" |
    awk '{ printf "| %s | %.1f s | %.1f |\n", $1, $2, $3 / $2 }'
done
