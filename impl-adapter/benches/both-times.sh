#!/usr/bin/env bash
# Runs the same cases of a target in virtual and in real time, on one thread. The target must pass them.
# Prints the cases per CPU second, the ratio of the wall times, and the peak memory of the largest process
# for CASES and for four times as many. All times include the start of the command and its trial.
#
# The faults are of kinds that have the same forms in both, so one seed gives the same steps. NEMESIS
# names others, and BINARY a command that is built already. Needs GNU time.
usage='both-times.sh [TARGET=etcd] [CASES=20] [ARGUMENT...]'
source "$(dirname "$0")/common.sh"
target=${1:-etcd} cases=${2:-20}
require_numbers "$cases"
arguments=("${@:3}")
schism=$(build_command)

# measure TIME CASES: prints the wall time, the CPU time with that of the nodes, and the memory in KiB.
measure() {
  env SCHISM_SABOTAGE=0 time --output "$work/time" --format '%e %U %S %M' "$schism" check "$target" \
    --time "$1" --cases "$2" --seed 1 --jobs 1 --no-save --nemesis "${NEMESIS:-partitions,pauses,down:1}" \
    "${arguments[@]}" >"$work/report" 2>&1 || { cat "$work/report" >&2; exit 1; }
  awk '{ print $1, $2 + $3, $4 }' "$work/time"
}

real=$(measure real "$cases")
few=$(measure virtual "$cases")
many=$(measure virtual $((4 * cases)))
echo "$real $few $many" | awk -v target="$target" -v cases="$cases" '{
  printf "%s, %d cases\n", target, cases
  printf "  real     %.2f cases per CPU second, %.1f s of wall time, %.0f MiB\n", cases / $2, $1, $3 / 1024
  printf "  virtual  %.2f cases per CPU second, %.1f s of wall time, %.0f MiB\n", cases / $5, $4, $6 / 1024
  printf "  ratio    %.3f of the wall time\n", $4 / $1
  printf "%d cases\n", 4 * cases
  printf "  virtual  %.2f cases per CPU second, %.1f s of wall time, %.0f MiB\n", 4 * cases / $8, $7, $9 / 1024
}'
