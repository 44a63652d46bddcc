"""Judges what the clients of the lock service saw."""
import json
import sys

# The largest token of a successful operation of each kind, now and when each operation began.
largest = {"acquire": 0, "write": 0}
before: dict[int, int] = {}

for event in map(json.loads, sys.stdin):
    number, name = event["event"], event.get("name")
    if event["type"] == "invoke" and name in largest:
        before[number] = largest[name]
    elif event["type"] == "ok" and name in largest and event["result"]:
        old = before[event["invoke"]]
        token = event["result"] if name == "acquire" else event["fields"]["token"]
        if name == "acquire" and token <= old:
            sys.exit(f"event {number}: token {token} was granted after token {old}")
        if name == "write" and token < old:
            sys.exit(f"event {number}: a write with token {token} followed one with token {old}")
        largest[name] = max(largest[name], token)
