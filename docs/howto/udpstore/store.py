#!/usr/bin/env python3
"""A key-value store. Node 1 accepts writes, and sends them to the other nodes by UDP.

With --send-once, it does not send a write again if the packet is lost.
"""
import queue
import socket
import socketserver
import sys
import threading
from http.server import BaseHTTPRequestHandler

PACKET_BYTES: int = 1400
VALUE_BYTES: int = 1200
SEND_ONCE = "--send-once" in sys.argv
node, host, port, *members = [word for word in sys.argv[1:] if word != "--send-once"]
others = [(address, int(number)) for address, number in (member.split(":") for member in members)]
others.remove((host, int(port)))
values = {}
writes = queue.Queue()
packets = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
packets.bind((host, int(port)))


def send_writes():
    """Sends one write after the other, and waits until all nodes have confirmed it."""
    packets.settimeout(0.02)
    number = 0
    while True:
        key, value, replicated = writes.get()
        values[key] = value
        number += 1
        packet = f"{number} {key} {value}".encode()
        missing = set(others)
        while missing:
            for other in missing:
                packets.sendto(packet, other)
            if SEND_ONCE:
                break
            try:
                while missing:
                    answer, other = packets.recvfrom(PACKET_BYTES)
                    if answer == packet:
                        missing.discard(other)
            except socket.timeout:
                pass  # A packet was lost in one of the two directions.
        replicated.set()


def receive_writes():
    last = 0
    while True:
        packet, sender = packets.recvfrom(PACKET_BYTES)
        number, key, value = packet.decode().split()
        if int(number) > last:
            last = int(number)
            values[key] = value
        packets.sendto(packet, sender)


class Requests(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        value = values.get(self.path)
        self.answer(404 if value is None else 200, value or "")

    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if node != "1":
            return self.answer(403, "node 1 accepts writes")
        if len(value) > VALUE_BYTES:
            return self.answer(413, "a write must fit into one packet")
        replicated = threading.Event()
        writes.put((self.path, value, replicated))
        replicated.wait()
        return self.answer(200, "")

    def answer(self, status, text):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


threading.Thread(target=send_writes if node == "1" else receive_writes, daemon=True).start()
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((host, int(port)), Requests).serve_forever()
