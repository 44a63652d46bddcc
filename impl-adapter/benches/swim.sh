#!/usr/bin/env bash
# Compares the CPU time of simulating a SWIM group with a baseline, the bare library in a minimal
# simulation, and with the same library in turmoil. They run in turn on one thread.
usage='swim.sh [ROUNDS=3] [NODES...=5 100 1000]'
source "$(dirname "$0")/common.sh"
rounds=${1:-3} sizes=(5 100 1000)
if [ $# -gt 1 ]; then sizes=("${@:2}"); fi
require_numbers "$rounds" "${sizes[@]}"

baseline_bin=$(build_baseline bare-foca)
turmoil_bin=$(build_baseline turmoil-foca)
ours_bin=$(build_bench swim)

seconds() { sed -n "s/.* round=$1 .*cpu_s=\([0-9.]*\) .*/\1/p"; }

# Each run is a new process, with the number of the round as its seed. Schism's process simulates
# the group twice: the first time is called cold, the second one warm. The baseline's process simulates
# it once, so compare it with the cold time.
for nodes in "${sizes[@]}"; do
  rm -f "$work"/*.txt
  for round in $(seq "$rounds"); do
    "$baseline_bin" "$nodes" 60 "$round" | sed 's/.*cpu_s=//' >>"$work/baseline.txt"
    for how in bare judged; do
      "$ours_bin" "$nodes" 60 2 "$round" "$how" >"$work/ours.txt"
      seconds 1 <"$work/ours.txt" >>"$work/$how-cold.txt"
      seconds 2 <"$work/ours.txt" >>"$work/$how-warm.txt"
    done
  done
  baseline=$(median_of "$work/baseline.txt")
  echo "$nodes nodes: baseline $(awk "BEGIN { printf \"%.2f\", $baseline * 1000 }") ms"
  for when in cold warm; do
    awk -v when="$when" -v baseline="$baseline" -v bare="$(median_of "$work/bare-$when.txt")" \
      -v judged="$(median_of "$work/judged-$when.txt")" 'BEGIN {
        printf "  %s: schism %.2f ms (%.2f times the baseline), judged %.2f ms (%.2f of it)\n",
          when, bare * 1000, bare / baseline, judged * 1000, judged / bare
      }'
  done
  # turmoil visits every host and link in each tick, so large groups take too long.
  if [ "$nodes" -le 100 ]; then
    tick=$((nodes > 5 ? 10 : 1))
    "$turmoil_bin" "$nodes" 60 "$tick" |
      awk -F= -v tick="$tick" '{ printf "  turmoil, tick of %d ms: %.2f ms\n", tick, $NF * 1000 }'
  fi
done
