"""A store whose node 1 takes the writes and streams them to the others. Usage: mirror_store.py MODE ID PORT MEMBERS

Each connection to node 1 begins with all its data. A follower that `merges` adds that to its own, and one that
`resumes` ignores it. One that `caches` looks up the name of node 1 only once. A `deaf` store has no DELETE.
"""
import socket
import sys
import threading
import time

mode, me, port, members = sys.argv[1:]
primary, primary_port = members.split(",")[0].split(":")
data: dict[bytes, bytes] = {}
followers: list[socket.socket] = []


def follow() -> None:
    address: str = ""
    while True:
        stream = socket.socket()
        try:
            if not address or mode != "caches":
                address = socket.gethostbyname(primary)
            stream.settimeout(1)
            stream.connect((address, int(primary_port)))
            stream.settimeout(None)
            stream.sendall(b"FOLLOW / HTTP/1.1\r\n\r\n")
            for line in stream.makefile("rb"):
                apply(*line.split())
        except OSError as error:
            print(f"n{me} lost its stream: {error!r}", flush=True)
        stream.close()
        time.sleep(0.5)


def apply(kind: bytes, *words: bytes) -> None:
    if kind == b"DELETE":
        data.pop(words[0], None)
    elif kind == b"PUT" or mode != "resumes" or not data:
        if kind == b"ALL" and mode != "merges":
            data.clear()
        data.update(zip(words[::2], words[1::2]))


def answer(method: bytes, key: bytes, body: bytes) -> tuple[int, bytes]:
    if method == b"DELETE" and mode == "deaf":
        return 405, b""
    if method != b"GET" and me != "1":
        return 421, b""
    if method != b"PUT" and key not in data:
        return 404, b""
    if method == b"GET":
        return 200, data[key]
    apply(method, key, body)
    for follower in followers[:]:
        try:
            follower.sendall(b"%s %s %s\n" % (method, key, body))
        except OSError:
            followers.remove(follower)
    return 200, b""


def serve(client: socket.socket) -> None:
    lines = client.makefile("rb")
    while words := lines.readline().split():
        length: int = 0
        while header := lines.readline().strip().lower():
            if header.startswith(b"content-length"):
                length = int(header.split(b":")[1])
        body: bytes = lines.read(length)
        with lock:
            if words[0] == b"FOLLOW":
                client.sendall(b"ALL %s\n" % b" ".join(b"%s %s" % pair for pair in data.items()))
                followers.append(client)
                return
            status, body = answer(words[0], words[1], body)
        client.sendall(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


lock = threading.Lock()
server = socket.socket()
server.bind((socket.gethostbyname(f"n{me}"), int(port)))
server.listen()
if me != "1":
    threading.Thread(target=follow).start()
while True:
    threading.Thread(target=serve, args=(server.accept()[0],)).start()
