"""A store whose node 2 forwards all requests to node 1. Usage: forwarding_store.py MODE ID HOST PORT MEMBERS

A `careless` node 2 acknowledges a write that it could not forward, and a `hasty` one does not wait for node 1.
A `stuck` one only returns errors after a restart.
"""
import os
import socket
import sys
import threading

mode, me, host, port, members = sys.argv[1:]
owner_host, owner_port = members.split(",")[0].replace("127.0.0.1", "localhost").split(":")
data, pool = {}, {}
is_stuck = mode == "stuck" and os.path.exists("started")
open("started", "w").close()


def read_message(lines):
    words, length = lines.readline().split(), 0
    while header := lines.readline().strip().lower():
        if header.startswith(b"content-length"):
            length = int(header.split(b":")[1])
    return words, lines.read(length)


def forward(method, key, body):
    """Each key has a connection of its own. A request needs much memory and several packets."""
    bytes(256 << 20)
    peer = pool.pop(key, None) or socket.create_connection((owner_host, int(owner_port)))
    peer.sendall(b"%s %s\r\nPadding: %s\r\nContent-Length: %d\r\n\r\n%s" % (method, key, b"x" * 9000, len(body), body))
    words, body = read_message(peer.makefile("rb"))
    pool[key] = peer
    return int(words[1]), body


def answer(method, key, body):
    if me == "1":
        if method == b"PUT":
            data[key] = body
        return (200, data[key]) if key in data else (404, b"")
    if is_stuck:
        return 503, b""
    if mode == "hasty" and method == b"PUT":
        threading.Thread(target=forward, args=(method, key, body)).start()
        return 200, b""
    try:
        return forward(method, key, body)
    except (OSError, MemoryError) as error:
        print(repr(error), flush=True)
        return 200 if mode == "careless" and method == b"PUT" else 500, b""


def serve(client):
    lines = client.makefile("rb")
    while (message := read_message(lines))[0]:
        status, body = answer(*message[0][:2], message[1])
        client.sendall(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


server = socket.create_server((host, int(port)))
while True:
    threading.Thread(target=serve, args=(server.accept()[0],), daemon=True).start()
