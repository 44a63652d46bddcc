"""An HTTP store of one node that fails after a restart. Usage: fragile_store.py PORT FLAG [IGNORED...]

  dies      prints its reason at the end of a long line, and then a long backtrace
  refuses   answers each request with an error
  identity  needs a file that it wrote without a sync at its first start
  stamp     needs a file that it wrote without a sync for the key k1
  forgets   empties its log if the last write was one of k1
  client    is a client command, which passes on the errors of the store
"""
import json
import os
import socket
import sys


def ask(request: dict) -> dict:
    value = str(request.get("value", ""))
    head = f"{request['op'].upper()} /{request['key']} HTTP/1.0\r\nContent-Length: {len(value)}"
    try:
        with socket.create_connection((request["host"], request["port"])) as connection:
            connection.sendall(f"{head}\r\n\r\n{value}".encode())
            head, body = connection.makefile().read().split("\n\n")
    except (OSError, ValueError) as error:
        return {"unknown": True, "error": str(error)}
    if " 200 " not in head:
        return {"unknown": True, "error": body}
    return {"ok": int(body) if body and not value else None}


def write(path: str, text: str, syncs: bool) -> None:
    with open(path, "a") as file:
        file.write(text)
        file.flush()
        if syncs:
            os.fsync(file.fileno())
            return
    # A power loss then leaves the file, but empty.
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def recover(flag: str) -> dict[str, str]:
    if flag == "dies":
        print("FATAL " + "the store cannot be opened: " * 5 + "the identity file is empty")
        sys.exit("\n".join(f"#{depth}  0x55 in recover+{depth}" for depth in range(300)))
    if os.path.exists(flag) and not open(flag).read():
        sys.exit(f"the file {flag} is empty")
    entries = [line.split() for line in open("log")]
    if flag == "forgets" and entries and entries[-1][0] == "/k1":
        print("discarding the log")
        os.truncate("log", 0)
        return {}
    return dict(entries)


def serve(connection: socket.socket, data: dict[str, str], flag: str, refuses: bool) -> None:
    with connection, connection.makefile("rb") as lines:
        words, size = lines.readline().decode().split(), 0
        while line := lines.readline().strip().lower():
            if line.startswith(b"content-length"):
                size = int(line.split(b":")[1])
        value = lines.read(size).decode()
        if not words:
            return
        if words[0] == "PUT" and not refuses:
            if (flag, words[1]) == ("stamp", "/k1"):
                write("stamp", value, syncs=False)
            write("log", f"{words[1]} {value}\n", syncs=True)
            data[words[1]] = value
        status, body = ("503 No", "quorum is missing") if refuses else ("200 OK", data.get(words[1], ""))
        head = f"HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {len(body)}"
        connection.sendall(f"{head}\r\n\r\n{body}".encode())


def main(port: str, flag: str) -> None:
    if flag == "client":
        for line in sys.stdin:
            print(json.dumps(ask(json.loads(line))))
        return
    is_restart = os.path.exists("log")
    print("starting with", *sys.argv[3:])
    if not is_restart:
        print("first start\n" + ("." * 999 + "\n") * (600 if flag == "dies" else 0))
        if flag == "identity":
            write("identity", "me", syncs=False)
        write("other", "never read", syncs=False)
        write("log", "", syncs=True)
    data = recover(flag) if is_restart else {}
    server = socket.create_server(("127.0.0.1", int(port)))
    while True:
        try:
            serve(server.accept()[0], data, flag, is_restart and flag == "refuses")
        except OSError:
            pass


main(sys.argv[1], sys.argv[2])
