"""A ticket server and its client. Usage: ticket_service.py client fresh|pooled, or ticket_service.py recv|readline PORT

With `recv`, the server takes the result of one read for a whole request. A `fresh` client connects for each request.
"""

import json
import os
import socket
import socketserver
import sys


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        while request := self.request.recv(100) if sys.argv[1] == "recv" else self.rfile.readline():
            if request != b"take\n":
                os.abort()
            self.wfile.write(b"1")


if sys.argv[1] == "client":
    link = None
    for request in map(json.loads, sys.stdin):
        if link is None or sys.argv[2] == "fresh":
            link = socket.create_connection((request["host"], request["port"]))
        link.send(b"take\n")
        print(json.dumps({"ok": int(link.recv(1))}), flush=True)
else:
    socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
