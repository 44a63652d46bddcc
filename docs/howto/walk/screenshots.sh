#!/usr/bin/env bash
# Takes the screenshots in ../debugging.md and the README again. Needs Chromium; set CHROMIUM to its path
# if it is not called `chromium`.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(git -C "$here" rev-parse --show-toplevel)
cd "$root"
cargo build --quiet --release --bin schism
scratch=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$scratch"' EXIT

# serve ARGS...: runs `schism explore ARGS` on a free port, and waits until it prints its address.
serve() {
  [ -z "$server" ] || kill "$server"
  target/release/schism explore "$@" --port 0 >"$scratch/output" &
  await_address
}

await_address() {
  server=$!
  until grep -q 'Ctrl-C' "$scratch/output"; do sleep 0.1; done
  sleep 1
  address=$(grep -o 'http://127.0.0.1:[0-9]*/' "$scratch/output" | head -n 1)
}

# shoot URL HEIGHT FILE: saves a screenshot of a page.
shoot() {
  "${CHROMIUM:-chromium}" --headless --no-sandbox --disable-gpu --no-first-run --hide-scrollbars \
    --disable-sync --disable-background-networking --disable-component-update \
    --user-data-dir="$scratch/profile" --virtual-time-budget=10000 --window-size="1400,$2" \
    --screenshot="$here/$3" "$1" 2>/dev/null
  echo "docs/howto/walk/$3"
}

serve proptest-regressions/mutant-PM09/034f064f.schedule
failure=$(sed -n 's/.*#\/steps/#\/steps/p' "$scratch/output")
shoot "$address" 1150 failure.png
# The state six events before the failure.
before=$(sed 's/\(\/[0-9]*\)\{6\}$//' <<<"$failure")
shoot "$address$before" 1150 before.png
# The README's example, which one of the tests runs if this variable is set.
kill "$server"
server=
: >"$scratch/output"
tests=$(cargo test --test tests --no-run 2>&1 | sed -n 's/.*Executable.*(\(.*\))/\1/p')
CARGO_MANIFEST_DIR=$scratch RUNS_README_EXAMPLE=1 SCHISM=explore "$tests" rust_example --nocapture >"$scratch/output" 2>&1 &
await_address
shoot "$address" 640 ../../guide/explorer.png
