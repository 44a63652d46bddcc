#!/usr/bin/env python3
"""A key-value store for Maelstrom's workload lin-kv. Node n1 has the data; the others forward requests.

With --cache, a node also remembers the values that it has written or read, and answers reads from them.
"""
import json
import sys

CACHE = "--cache" in sys.argv
values = {}
cache = {}


def send(message):
    print(json.dumps(message), flush=True)


def execute(body):
    key = body["key"]
    if body["type"] == "write":
        values[key] = body["value"]
        return {"type": "write_ok"}
    if key not in values:
        return {"type": "error", "code": 20, "text": "there is no such key"}
    if body["type"] == "read":
        return {"type": "read_ok", "value": values[key]}
    if values[key] != body["from"]:
        return {"type": "error", "code": 22, "text": "the value is another one"}
    values[key] = body["to"]
    return {"type": "cas_ok"}


for line in sys.stdin:
    message = json.loads(line)
    client, body = message["src"], message["body"]
    if body["type"] == "init":
        node = body["node_id"]
        answer = {"type": "init_ok"}
    elif CACHE and body["type"] == "read" and body["key"] in cache:
        answer = {"type": "read_ok", "value": cache[body["key"]]}
    elif node == "n1":
        answer = execute(body)
    else:
        if body["type"] == "write":
            cache[body["key"]] = body["value"]
        send({**message, "dest": "n1"})
        continue
    send({"src": node, "dest": client, "body": {**answer, "in_reply_to": body["msg_id"]}})
