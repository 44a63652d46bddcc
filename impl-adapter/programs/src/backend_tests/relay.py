"""A node that sends each write once to all others. Usage: relay.py [PORT PUBLIC_PORTS [ID]]

It speaks HTTP if it has arguments, and otherwise the Maelstrom protocol. With an id, node 1 leads at first,
and a write of a key from 900 to 999 makes its node the leader.
"""
import _thread
import json
import socket
import sys

data = {}


def relay(port, key, value):
    peer = socket.socket()
    try:
        peer.connect(("127.0.0.1", int(port)))
        peer.sendall(b"COPY %s \r\n\r\n%s" % (key, value))
        peer.recv(100)
    except OSError:
        pass


def serve(client):
    request = b""
    while more := client.recv(4096):
        request += more
        head, end, value = request.partition(b"\r\n\r\n")
        if not end or not (value or head.startswith(b"GET")):
            continue
        request, (method, key, *_) = b"", head.split()
        if value:
            data[key] = value
        if method == b"PUT" and 900 <= int(key[2:]) < 1000:
            print("leads in term", int(key[2:]), flush=True)
        for port in sys.argv[2].split(",") if method == b"PUT" else []:
            _thread.start_new_thread(relay, (port, key, value))
        body = data.get(key, b"")
        client.sendall(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (200 if body else 404, len(body), body))


if sys.argv[1:]:
    server = socket.socket()
    server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    server.bind(("127.0.0.1", int(sys.argv[1])))
    server.listen()
    if sys.argv[3:] == ["1"]:
        print("leads in term 1", flush=True)
    while True:
        _thread.start_new_thread(serve, (server.accept()[0],))

for line in sys.stdin:
    message = json.loads(line)
    body, me = message["body"], message["dest"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "init":
        peers = [node for node in body["node_ids"] if node != me]
    elif body["type"] == "read":
        answer.update({"value": data[body["key"]]} if body["key"] in data else {"type": "error", "code": 20})
    else:
        data[body["key"]] = body["value"]
        if message["src"] in peers:
            continue
        for peer in peers:
            print(json.dumps({"src": me, "dest": peer, "body": body}))
    print(json.dumps({"src": me, "dest": message["src"], "body": answer}), flush=True)
