# Functions of the benchmark scripts. Sourcing this file changes to the root of the repository, and
# creates the temporary folder $work.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# Numbers are printed and read with a decimal point.
export LC_ALL=C

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# build CARGO-ARGUMENT...: builds one program and prints its path. BENCH_PROFILE=dev tries a script
# without a release build; its figures mean nothing.
build() {
  echo "building $*" >&2
  cargo build --quiet --locked --profile "${BENCH_PROFILE:-release}" \
    --message-format=json-render-diagnostics "$@" |
    sed -n 's/.*"executable":"\([^"]*\)".*/\1/p' | tail -n 1
}

# build_bench NAME: the same for a benchmark. It selects the members of .ci/soak, so that all share one build of the libraries.
build_bench() {
  build --workspace --exclude schism-unit-tests --bench "$1"
}

# build_command: the same for the command, unless BINARY names one that is built already.
build_command() {
  if [ -n "${BINARY:-}" ]; then echo "$BINARY"; else build --bin schism; fi
}

# build_baseline NAME: the same for a program in the folder `baselines`.
build_baseline() {
  build --manifest-path impl-adapter/benches/baselines/Cargo.toml \
    --target-dir "${CARGO_TARGET_DIR:-target}" --features "$1" --bin "$1"
}

# median_of FILE: prints the median of the numbers in the file.
median_of() {
  sort -g "$1" | awk '{ a[NR] = $1 } END { print (a[int((NR + 1) / 2)] + a[int(NR / 2) + 1]) / 2 }'
}

# cpu COMMAND...: runs the command and prints its CPU time in seconds.
cpu() {
  local TIMEFORMAT='%U %S'
  { time "$@" >/dev/null 2>&3; } 3>&2 2>&1 | awk '{ print $1 + $2 }'
}

# compare ROUNDS BASELINE OURS [ARGUMENT...] CASES: runs both programs in turn with the same arguments. Prints
# their cases per second of CPU time, the counts that they print, and the ratio of their times.
compare() {
  local -i rounds=$1 cases=${!#}
  local baseline=$2 ours=$3
  shift 3
  rm -f "$work/baseline" "$work/ours"
  for _ in $(seq "$rounds"); do
    cpu into "$work/baseline.counts" "$baseline" "$@" >>"$work/baseline"
    cpu into "$work/ours.counts" "$ours" "$@" >>"$work/ours"
  done
  awk -v cases="$cases" -v rounds="$rounds" \
    -v baseline="$(median_of "$work/baseline")" -v ours="$(median_of "$work/ours")" '
    {
      printf "  %-8s %5.0f cases/s; each has %s\n", NR == 1 ? "baseline" : "schism", cases / (NR == 1 ? baseline : ours), $0
      messages[NR] = $NF == "messages" ? $(NF - 1) : 0
    }
    END {
      printf "  ratio %.2f per case", ours / baseline
      if (messages[1] && messages[2]) printf ", %.2f per message", ours / messages[2] / (baseline / messages[1])
      printf " (%d x %d cases, medians)\n", rounds, cases
    }' "$work/baseline.counts" "$work/ours.counts"
}

# into FILE COMMAND...: runs the command and writes its output to the file.
into() {
  "${@:2}" >"$1"
}

# require_numbers WORD...: ends the script with its usage line unless all words are positive numbers.
require_numbers() {
  local word
  for word in "$@"; do
    [[ $word =~ ^[1-9][0-9]*$ ]] && continue
    echo "'$word' is not a positive number; usage: $usage" >&2
    exit 2
  done
}
