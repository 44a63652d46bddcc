"""A store that speaks a part of Redis's protocol. Usage: resp_store.py PORT ID

With TWICE, it applies each write twice. REPLY is `COMMAND KEY ANSWER`: the first node executes that command, and then
gives this answer. With SKIP, it only answers. With LEFTOVER, a connection applies each plain command twice after an
error in a transaction.
"""
import os
import socketserver
import sys

data: dict[str, list[str]] = {}


def bulk(value: str) -> str:
    return f"${len(value)}\r\n{value}"


def execute(name: str, key: str, *rest: str) -> str:
    items = data.setdefault(key, [])
    if name == "GET":
        return bulk(items[0]) if items else "$-1"
    if name == "LRANGE":
        return "\r\n".join([f"*{len(items)}", *map(bulk, items)])
    if name == "DEL":
        return f":{len(data.pop(key))}"
    if name == "RPUSH":
        items.append(rest[0])
        return f":{len(items)}"
    if name == "INCRBY":
        data[key] = [str(sum(map(int, items)) + int(rest[0]))]
        return f":{data[key][0]}"
    data[key] = [rest[0]]
    return "+OK"


def answer(words: list[str]) -> str:
    planted = os.environ.get("REPLY", "").split(" ", 2)
    if planted[:2] == words[:2] and sys.argv[2] == "1":
        del os.environ["REPLY"]
        if "SKIP" not in os.environ:
            execute(*words)
        return planted[2]
    if "TWICE" in os.environ:
        execute(*words)
    return execute(*words)


class Connection(socketserver.StreamRequestHandler):
    def read_word(self) -> str:
        return self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2].decode()

    def handle(self) -> None:
        queued: list[list[str]] | None = None
        has_failed = False
        while head := self.rfile.readline():
            words = [self.read_word() for _ in range(int(head[1:]))]
            if words == ["MULTI"]:
                queued, reply = [], "+OK"
            elif queued is None:
                if has_failed and "LEFTOVER" in os.environ:
                    execute(*words)
                reply = answer(words)
            elif words == ["EXEC"]:
                queued, reply = None, "\r\n".join([f"*{len(queued)}", *map(answer, queued)])
                has_failed |= "\n-" in reply
            else:
                queued.append(words)
                reply = "+QUEUED"
            self.wfile.write(f"{reply}\r\n".encode())


socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Connection).serve_forever()
