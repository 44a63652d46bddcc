"""A node for all workloads but lin-kv. The first node has the data, and the others forward requests.

It relies on the details of Maelstrom's messages, or with `legacy` on those of the first release. With `service`
it gets its ids from `lin-tso`, and with `touches` it sets the mode of a real folder, which cannot be simulated. Each other
argument plants the bug of that name.
"""
import json
import os
import select
import sys
import time

MODE = sys.argv[1:]
items, logs, registers, waiting = [], {}, {}, {}
ids = 0


def send(dest, body):
    print(json.dumps({"src": None if "no-src" in MODE else node, "dest": dest, "body": body}), flush=True)


def log(key):
    assert key.isdigit() != ("legacy" in MODE), key
    return logs.setdefault(key, [])


def poll(key, first):
    assert first <= len(log(key)), "no client knows this offset"
    return list(enumerate(log(key)))[first:first + 3] or None


def access(kind, key, value):
    if kind == "r":
        return [kind, key, registers.get(key)]
    registers[key] = value if kind == "w" else registers.get(key, []) + [value]
    return [kind, key, value]


def execute(kind, body):
    global ids
    if "unsupported" in MODE or ("read-only" in MODE and kind != "read"):
        return {"type": "error", "code": 10, "text": "not written yet"}
    if kind == "echo":
        assert isinstance(body["echo"], int if "legacy" in MODE else str)
        time.sleep(1.2 if "slow" in MODE and body["echo"].endswith(" 1") else 0)
        return {"echo": body["echo"]}
    if kind == "generate":
        ids += 1
        return {"id": 2**100 + ids}
    if kind in ("broadcast", "add"):
        item = body.get("message", body.get("element", body.get("delta")))
        if "exit" in MODE and item == 7:
            sys.exit("out of values")
        items.append(item)
    if (kind, MODE) in (("broadcast", ["push-once"]), ("read", ["pull-late"])):
        for other in nodes:
            send(other, {"type": "merge" if kind == "broadcast" else "pull", "items": items})
    if kind == "read":
        return {"messages": items or None, "value": items if "set" in MODE else sum(items)}
    if kind == "send":
        messages = log(body["key"])
        messages.append(messages[0] if "keeps-10" in MODE and len(messages) >= 10 else body["msg"])
        return {"offset": len(messages) - 1}
    if kind == "poll":
        wanted = body["offsets"]
        return {"msgs": {key: poll(min(wanted), 0) if "one-key" in MODE and key != min(wanted)
                         else poll(key, first) for key, first in wanted.items()}}
    if kind == "list_committed_offsets":
        return {"offsets": {key: -1 for key in body["keys"]}}
    return {"txn": [access(*part) for part in body["txn"]]} if kind == "txn" else {}


for line in sys.stdin:
    message = json.loads(line)
    client, body = message["src"], message["body"]
    kind, answer = body["type"], {}
    if kind == "init":
        node, nodes = body["node_id"], body["node_ids"]
        assert nodes[0] == ("n1" if {"legacy", "n1"} & set(MODE) else "n0")
        assert select.select([0], [], [], 0)[0] == [], "no line follows before the answer"
        if "touches" in MODE:
            os.chmod(".", os.stat(".").st_mode)
    elif kind == "ts_ok":
        client, body = waiting.pop(body["in_reply_to"])
        answer = {"type": "generate_ok", "id": message["body"]["ts"]}
    elif kind == "generate" and "service" in MODE:
        waiting[message["id"]] = client, body
        send("lin-tso", {"type": "ts", "msg_id": message["id"]})
        continue
    elif kind == "topology":
        print("neighbours:", *body["topology"][node], file=sys.stderr, flush=True)
    elif kind == "merge":
        items = list({*items, *body["items"]})
        continue
    elif kind == "pull":
        send(client, {"type": "merge", "items": items})
        continue
    elif node == nodes[0] or {"alone", "push-once", "pull-late"} & set(MODE):
        answer = execute(kind, body)
    else:
        print(json.dumps({**message, "dest": nodes[0]}), flush=True)
        continue
    send("c77" if "wrong-client" in MODE else client, {"type": kind + "_ok", "in_reply_to": body["msg_id"], **answer})
