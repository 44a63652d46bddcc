#!/bin/bash
# The shop works again, and has each confirmed order once. Its first requests may still meet old connections.
. "${0%/*}/../ask.sh"
ask "GET /" || { sleep 5; ask "GET /"; } || { sleep 5; ask "GET /"; } || { echo "the shop is broken: $body"; exit 1; }
>>confirmed
for id in $(<confirmed); do
  [[ $body == *$id$'\n'* ]] || { echo "$id is missing"; exit 1; }
  [[ $body != *$id$'\n'*$id$'\n'* ]] || { echo "$id is doubled"; exit 1; }
done
