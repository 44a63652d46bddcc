"""A store that replaces its file at each write, and ends at any error of its disk. Its arguments name mistakes."""

import json
import os
import socket
import sys
from contextlib import nullcontext, suppress

MISTAKES = sys.argv[2:]
os.chdir(sys.argv[1])


def ignoring(mistake):
    return suppress(OSError) if mistake in MISTAKES else nullcontext()


def sync_directory():
    directory = os.open(".", os.O_RDONLY)
    with ignoring("directory-sync"):
        os.fsync(directory)
    os.close(directory)


def load():
    names = []
    with ignoring("listing"):
        names = os.listdir(".")
    if "values" not in names or ("lookup" in MISTAKES and not os.path.exists("values")):
        return {}
    text = b""
    file = None
    with ignoring("open"):
        file = os.open("values", os.O_RDONLY)
    with ignoring("read"):
        while file is not None and (part := os.read(file, 1 << 16)):
            text += part
            if "short-read" in MISTAKES:
                break
    return dict(json.loads(line) for line in text.split(b"\n")[:-1])


def save(values):
    text = "".join(json.dumps(item) + "\n" for item in values.items()).encode()
    length = len(text)
    file = os.open("next", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.pwrite(file, b"\n", length + 100)
    while text:
        count = os.write(file, text)
        text = b"" if "short-write" in MISTAKES else text[count:]
    with ignoring("truncation"):
        os.ftruncate(file, length)
    with ignoring("repeated-sync"):
        os.fsync(file)
    if "repeated-sync" in MISTAKES:
        os.fsync(file)
    try:
        os.close(file)
    except OSError:
        if "close" not in MISTAKES:
            raise
        return False
    with ignoring("rename"):
        os.rename("next", "values")
    sync_directory()
    return True


def put(key, value):
    try:
        os.mkdir("lock")
    except FileExistsError:
        return "503 Busy"
    if not save({**values, key: value}):
        return "500 Failed"
    values[key] = value
    with ignoring("removal"):
        os.rmdir("lock")
    return "200 OK"


with suppress(FileNotFoundError):
    os.rmdir("lock")
sync_directory()
values = load()
listener = socket.create_server(("", 80))
while True:
    connection, _ = listener.accept()
    with connection, connection.makefile("rb") as stream:
        request = stream.readline().split()
        length = 0
        while (line := stream.readline()).strip():
            if line.lower().startswith(b"content-length:"):
                length = int(line.split(b":")[1])
        body = stream.read(length)
        if not line or len(body) < length:
            continue
        key, answer = request[1].decode(), ""
        if request[0] == b"GET":
            status, answer = ("200 OK", values[key]) if key in values else ("404 Not Found", "")
        else:
            status = "200 OK"
            with ignoring("any-change"):
                status = put(key, body.decode())
        with suppress(ConnectionError):
            head = f"HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {len(answer)}\r\n\r\n"
            connection.sendall((head + answer).encode())
