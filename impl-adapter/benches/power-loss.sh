#!/usr/bin/env bash
# Compares the CPU time of cases of `redis-aof`, including that of Redis, with another build of the command.
usage='power-loss.sh BASELINE-BINARY [ROUNDS=3] [CASES=40]'
baseline=$(realpath -e "${1:?usage: $usage}") || exit 2
source "$(dirname "$0")/common.sh"
rounds=${2:-3} cases=${3:-40}
require_numbers "$rounds" "$cases"

ours=$(build_command)
compare "$rounds" "$baseline" "$ours" check redis-aof --no-save --seed 1 --jobs 1 --cases "$cases"
