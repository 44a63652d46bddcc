#!/bin/bash
# Places an order. If the shop confirms it, each list of the shop must have it.
. "${0%/*}/../ask.sh"
id=order-$SRANDOM
ask "POST /$id" || exit 0
echo "$id" >>confirmed
ask "GET /" || exit 0
[[ $body == *$id$'\n'* ]] || { echo "$id is missing"; exit 1; }
