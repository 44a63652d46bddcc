#!/usr/bin/env bash
# Compares this command with an older one, which must be built with the same profile. The older one searches CASES
# cases of each target, and saves the unusual ones. Both then run these in virtual time, on one thread. The times
# include the start of the command and its trial. For raft-rs, each generates 3,000 cases of its own, so the ratio
# compares their times for one message.
#
# A target is a shipped system, or the absolute path of a target file. BINARY names a command that is built already.
usage='releases.sh OLDER-COMMAND [CASES=16] [TARGET...]'
source "$(dirname "$0")/common.sh"
older=$(cd "$OLDPWD" && realpath -e "${1:?usage: $usage}") cases=${2:-16}
require_numbers "$cases"
targets=("${@:3}")
[ ${#targets[@]} != 0 ] || targets=(etcd nats redis-wait postgres-serializable raft-rs)
schism=$(realpath "$(build_command)")
export SCHISM_SABOTAGE=0
# Servers of other users must be able to enter it.
chmod 755 "$work"

# check COMMAND ARGUMENT...: runs a check, which must pass: explaining a failure would count, too.
check() {
  "$1" check "${@:2}" --seed 1 --jobs 1 >report 2>&1 || { cat report >&2 && return 1; }
}

# The number of messages in the last check, if it has printed that.
count_messages() {
  sed -n 's/^ *messages *\([0-9,]*\) sent.*/\1/p' report | tr -d , | grep . || echo 1
}

printf '| target | schedules | older, CPU s | this, CPU s | ratio |\n|---|---|---|---|---|\n'
for target in "${targets[@]}"; do
  cd "$(mktemp -d "$work/XXXXXX")"
  chmod 755 .
  if [ "$target" = raft-rs ]; then
    count=3000
    arguments=(raft-rs --cases "$count" --no-save --verbose)
  else
    mkdir saved
    check "$older" "$target" --time virtual --cases "$cases" --corpus saved --store runs
    "$older" report runs --corpus saved >/dev/null
    count=$(find saved -name '*.schedule' | wc -l)
    # A check needs a search, so this is the smallest.
    arguments=("$target" --time virtual --save saved --cases 1 --faults 0 --operations 4 --longest-timeout 1s)
  fi
  before=$(cpu check "$older" "${arguments[@]}")
  messages=$(count_messages)
  after=$(cpu check "$schism" "${arguments[@]}")
  awk -v name="${target##*/}" -v count="$count" -v before="$before" -v after="$after" \
    -v old="$messages" -v new="$(count_messages)" \
    'BEGIN { printf "| %s | %d | %.1f | %.1f | %.2f |\n", name, count, before, after, before / after * new / old }'
done
