#!/usr/bin/env bash
# Compares the speed of this library's search with that of Stateright's searches on the same models,
# and prints medians over several rounds.
usage='explore.sh [ROUNDS=5] [MODEL...] [LEVELS=10]'
source "$(dirname "$0")/../../../impl-adapter/benches/common.sh"
rounds=${1:-5}
require_numbers "$rounds"

bench=$(build_bench explore)

# Columns of the file `runs`: model, search, threads, states, states per CPU second, real seconds.
for _ in $(seq "$rounds"); do
  "$bench" "${@:2}" | awk '/ k.CPU s / {
    for (i = 1; i <= NF; i++) {
      if ($i == "threads") { threads = $(i - 1); name = $2; if (i > 4) name = name " " $3 }
      if ($i == "states") states = $(i - 1)
      if ($i == "k/CPU") rate = $(i - 1) * 1000
      if ($i == "s" && $(i - 1) ~ /^[0-9.]+$/) real = $(i - 1)
    }
    print $1 "\t" name "\t" threads "\t" states "\t" rate "\t" real
  }' >>"$work/runs"
done

# Prints the median of each column, computed separately.
awk -F'\t' '
  function median(list,   n, i, j, a, t) {
    n = split(list, a, " ")
    for (i = 2; i <= n; i++) {
      t = a[i] + 0
      for (j = i - 1; j > 0 && a[j] + 0 > t; j--) a[j + 1] = a[j]
      a[j + 1] = t
    }
    return a[int((n + 1) / 2)]
  }
  {
    key = $1 "\t" $2 "\t" $3
    if (!(key in states)) order[++count] = key
    states[key] = states[key] " " $4; rates[key] = rates[key] " " $5; reals[key] = reals[key] " " $6
  }
  END {
    printf "%-12s %-15s %7s %10s %14s %8s\n", \
      "model", "search", "threads", "states", "states/CPU s", "real s"
    for (i = 1; i <= count; i++) {
      split(order[i], part, "\t")
      rate[part[1], part[2], part[3]] = median(rates[order[i]])
      real[part[1], part[2], part[3]] = median(reals[order[i]])
      found[part[1], part[2], part[3]] = median(states[order[i]])
      if (part[1] != last) models[++kinds] = last = part[1]
      printf "%-12s %-15s %7d %10d %14d %8.2f\n", part[1], part[2], part[3], \
        median(states[order[i]]), median(rates[order[i]]), median(reals[order[i]])
    }
    for (i = 1; i <= kinds; i++) {
      m = models[i]; b = "stateright bfs"
      printf "%s: its four threads are %.2f times as fast as one, depth first finds %.1f%%", \
        m, real[m, b, 1] / real[m, b, 4], 100 * found[m, "stateright dfs", 1] / found[m, b, 1]
      if ((m, "schism", 1) in rate)
        printf "; ours %.2f times, and %.2f times its states for a CPU second", \
          real[m, "schism", 1] / real[m, "schism", 4], rate[m, "schism", 1] / rate[m, b, 1]
      print ""
    }
  }' "$work/runs"
