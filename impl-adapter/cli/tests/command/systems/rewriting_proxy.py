"""Passes on requests of HTTP/1.0, and rewrites them and their answers. Usage: proxy.py PORT SERVER_PORT PATTERN TEXT"""
import contextlib
import re
import socket
import sys
import threading

port, server_port = map(int, sys.argv[1:3])
pattern, replacement = (word.encode() for word in sys.argv[3:5])


def serve(client: socket.socket) -> None:
    with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", server_port)) as server:
        server.sendall(re.sub(pattern, replacement, client.recv(1 << 16)))
        for line in server.makefile("rb"):
            client.sendall(re.sub(pattern, replacement, line))


listener = socket.create_server(("127.0.0.1", port))
while True:
    threading.Thread(target=serve, args=listener.accept()[:1]).start()
