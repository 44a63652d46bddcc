#!/bin/sh
# Usage: unseal.sh ADDRESS ID [COMMAND...]
# Acts as the operator: initialises Vault once on node 1, and unseals a node after each start.
# Nodes share no files, so the other nodes get the unseal key from the database, with COMMAND as their `psql`.
address=$1 id=$2
shift 2
call() { curl -sS --fail-with-body -H "X-Vault-Token: $token" -d "$2" "http://$address/v1/$1"; }
field() { echo "$keys" | sed "s/.*\"$1\":\[*\"\([^\"]*\).*/\1/"; }

if [ "$id" = 1 ] && [ ! -e key ]; then
  until keys=$(call sys/init '{"secret_shares":1,"secret_threshold":1}'); do sleep 0.2; done
  token=$(field root_token)
  field keys >key
  call sys/unseal "{\"key\":\"$(cat key)\"}"
  until call sys/mounts/kv '{"type":"kv"}'; do sleep 0.2; done
  call auth/token/create-orphan '{"id":"test","policies":["root"]}'
  [ $# = 0 ] || "$@" -c "create table unseal as select '$(cat key)'"
fi
until [ -s key ]; do "$@" -Atc 'table unseal' >key || sleep 1; done
until call sys/unseal "{\"key\":\"$(cat key)\"}"; do sleep 1; done
exec sleep 1d
