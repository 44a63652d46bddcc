"""A store that handles all ready requests in one round. In the mode `lossy`, it keeps only the last write of a round."""

import re
import select
import socket
import sys
from contextlib import suppress

listener = socket.create_server(("127.0.0.1", int(sys.argv[2])))
data: dict[bytes, bytes] = {}
unread: dict[socket.socket, bytes] = {}
while True:
    writes, answers = [], []
    while select.select([listener], [], [], 0)[0]:
        unread[listener.accept()[0]] = b""
    ready = select.select([listener, *unread], [], [])[0]
    for peer in [peer for peer in ready if peer is not listener]:
        part = b""
        with suppress(OSError):
            part = peer.recv(65536)
        unread[peer] += part
        head, is_whole, body = unread[peer].partition(b"\r\n\r\n")
        size = re.search(rb"content-length: (\d+)", head.lower())
        if not part:
            del unread[peer]
            peer.close()
        elif is_whole and len(body) >= (int(size[1]) if size else 0):
            unread[peer], key = b"", head.split()[1]
            writes += [(key, body)] if body else []
            answers.append((peer, b"" if body else data.get(key, b"")))
    data.update(writes[-1:] if sys.argv[1] == "lossy" else writes)
    for peer, body in answers:
        with suppress(OSError):
            peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
