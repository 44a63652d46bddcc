"""wire.py PROTOCOL: compares the injected errors, and the state after them, with those that the real server gives.

It speaks each protocol itself, to see the bytes. The steps of its test are written for these requests, in this order.
"""

import hashlib
import re
import socket
import struct
import sys
import time


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("store", port), 5)

    def ask(self, request: bytes, wait: float = 0.5) -> bytes:
        """Returns all that arrives until the server is silent for some time, and a mark if the connection ends."""
        self.socket.sendall(request)
        self.socket.settimeout(wait)
        reply = b""
        try:
            while piece := self.socket.recv(1 << 16):
                reply += piece
            return reply + b"<closed>"
        except ConnectionResetError:
            return reply + b"<reset>"
        except TimeoutError:
            return reply


def same(found: object, expected: object) -> None:
    assert found == expected, f"\n{found!r:.900}\n{expected!r:.900}"


def ok(body: bytes) -> bytes:
    return b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)


def error(status: bytes, headers: bytes = b"") -> bytes:
    head = b"HTTP/1.1 %s\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 14\r\n%s\r\n"
    return head % (status, headers) + b"(from Schism)\n"


def put(path: bytes, body: bytes, headers: bytes = b"") -> bytes:
    return b"PUT %s HTTP/1.1\r\n%sContent-Length: %d\r\n\r\n%s" % (path, headers, len(body), body)


def http_errors() -> None:
    retry, close, expect = b"Retry-After: 1\r\n", b"Connection: close\r\n", b"Expect: 100-continue\r\n"
    busy, failed = b"503 Service Unavailable", error(b"500 Internal Server Error")
    same(Connection(80).ask(put(b"/new", b"a")), error(busy, retry + close) + b"<closed>")
    same(Connection(80).ask(put(b"/huge", b"a" * 3_000_000)), error(busy, retry + close) + b"<closed>")
    kept = Connection(80)
    same(kept.ask(put(b"/", b"b")), ok(b"added"))
    same(kept.ask(put(b"/kept", b"c")), error(b"429 Too Many Requests", retry))
    same(kept.ask(put(b"/expect", b"d", expect)[:-1]), b"HTTP/1.1 100 Continue\r\n\r\n")
    same(kept.ask(b"d"), failed)
    chunked = b"PUT /chunked HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\ne\r\n1\r\nf\r\n0\r\n\r\n"
    same(kept.ask(chunked), error(b"502 Bad Gateway"))
    same(kept.ask(b"HEAD /head HTTP/1.1\r\n\r\n"), error(b"504 Gateway Timeout").removesuffix(b"(from Schism)\n"))
    same(kept.ask(put(b"/large", b"g" * 3_000_000)), failed)
    same(kept.ask(b"GET /large HTTP/1.1\r\n\r\n"), failed)
    same(kept.ask(b"GET / HTTP/1.1\r\n\r\n") == ok(b"b\nd\nef\n" + b"g" * 3_000_000 + b"\n"), True)
    same(kept.ask(put(b"/early", b"h", expect)[:-1]), error(busy, retry + close) + b"<closed>")


def http_parts() -> None:
    def get(path: bytes) -> bytes:
        return b"GET /%s HTTP/1.1\r\n\r\n" % path

    Connection(80).ask(put(b"/", b"1234567"))
    whole = ok(b"1234567\n")
    same(Connection(80).ask(get(b"close")), whole[:-4] + b"<closed>")
    same(Connection(80).ask(get(b"empty")), b"<closed>")
    same(Connection(80).ask(get(b"reset")), whole[:10] + b"<reset>")
    abandoned = Connection(80)
    same(abandoned.ask(get(b"forever"), 100), whole[:-4])
    same(abandoned.ask(get(b"")), b"<reset>")
    stalled = Connection(80)
    same(stalled.ask(get(b"stall")), whole[:-4])
    same(Connection(80).ask(get(b"")), whole)
    same(stalled.ask(b"", 4), whole[-4:])
    same(stalled.ask(get(b"")), whole)
    stalled.socket.sendall(get(b"trickle"))
    same([stalled.socket.recv(100) for _ in range(0, len(whole), 5)], re.findall(b"(?s).{1,5}", whole))
    same(stalled.ask(get(b"crash")), whole[:-4] + b"<closed>")


def redis() -> None:
    def run(connection: Connection) -> list[bytes]:
        pipeline = b"SET a 2\r\nGET a\r\nDEL b\r\nINCR a\r\nECHO x\r\n"
        return [connection.ask(request) for request in [pipeline, b"MULTI\r\nRPUSH q 1\r\nGET a\r\nDEL c\r\nEXEC\r\n"]]

    def state(connection: Connection) -> bytes:
        return connection.ask(b"GET a\r\nEXISTS b\r\nEXISTS c\r\nLLEN q\r\nEXEC\r\n")

    client, admin = Connection(6379), Connection(6379)
    states = [
        (b"CONFIG SET maxmemory 1\r\n", b"CONFIG SET maxmemory 0\r\n"),
        (b"REPLICAOF 127.0.0.1 1\r\n", b"REPLICAOF NO ONE\r\n"),
        (b"CONFIG SET key-load-delay 100000 loading-process-events-interval-bytes 1024\r\nDEBUG RELOAD\r\n", b""),
    ]
    admin.ask(b"CONFIG SET rdbcompression no\r\nDEBUG POPULATE 50 key 2000\r\n")
    for begin, end in states:
        admin.ask(b"MSET a 1 b 1 c 1\r\n")
        injected = [*run(client), state(client)]
        admin.ask(b"MSET a 1 b 1 c 1\r\n" + begin)
        real = run(client)
        admin.ask(end, 6)
        same(injected, [*real, state(client)])


def command(*words: str) -> bytes:
    return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()


def call_by_digest(script: str) -> bytes:
    return command("evalsha", hashlib.sha1(script.encode()).hexdigest(), "0")


def redis_scripts() -> None:
    write, read = "redis.call('get', 'a')\nreturn redis.call('incr', 'a')", "return redis.call('get', 'a')"
    by_digest = call_by_digest(write)
    others = ["#!lua\nreturn 1", "#!lua flags=no-writes\nreturn 1", "return redis.pcall('set', 'a', 7)"]
    # These run without free memory, and those that publish also on a replica.
    others += ["return redis.call('del', 'b')", "#!lua flags=allow-oom\nreturn redis.call('incr', 'c')"]
    others += ["redis.call('del', 'b')\nreturn redis.call('incr', 'c')", "return redis.call('publish', 'p', 1)"]
    others += ["redis.call('xgroup', 'destroy', 's', 'g')\nreturn redis.call('incr', 'c')"]
    others += ["if false then redis.call('set', 'a', 1) end\nreturn redis.call('pub' .. 'lish', 'p', 1)"]
    others += ["local r = redis.call\nif false then r('set', 'a', 1) end\nreturn r('pub' .. 'lish', 'p', 1)"]
    # Another connection loads these.
    loaded = ["return redis.call('set', 'b', 3)", "return redis.call('unlink', 'b')", "return redis.call('pfcount', 'h')"]
    requests = [
        b"GET a\r\n" + command("EVAL", write, "0") + command("EVAL", read, "0") + b"SET b 2\r\n" + by_digest,
        by_digest + command("EVALSHA", "0" * 40, "0") + b"".join(map(call_by_digest, loaded)),
        command("FCALL", "f", "0") + b"APPEND a 1\r\n" + b"".join(command("EVAL", it, "0") for it in others) + by_digest,
        b"MGET a b c\r\n",
    ]
    client, admin = Connection(6379), Connection(6379)
    function = "{function_name='f', callback=function() return 1 end, flags={'allow-oom'}}"
    admin.ask(command("FUNCTION", "LOAD", f"#!lua name=l\nredis.register_function{function}"))
    load = b"".join(command("SCRIPT", "LOAD", script) for script in loaded)

    def run(state: bytes) -> list[bytes]:
        admin.ask(b"CONFIG SET maxmemory 0\r\nSCRIPT FLUSH\r\nMSET a 1 b 1 c 1\r\nXGROUP CREATE s g $ MKSTREAM\r\n")
        admin.ask(load + state)
        return [client.ask(request) for request in requests]

    injected = [run(b""), run(b"")]
    same(injected[0], run(b"CONFIG SET maxmemory 1\r\n"))
    same(injected[1], run(b"REPLICAOF 127.0.0.1 1\r\n"))


def message(tag: bytes, body: bytes) -> bytes:
    return tag + struct.pack("!I", len(body) + 4) + body


class Postgres(Connection):
    def __init__(self, is_extended: bool = False) -> None:
        super().__init__(5432)
        self.is_extended = is_extended
        self.ask(message(b"", b"\0\3\0\0user\0postgres\0\0"))

    def run(self, sql: str, wait: float = 0.2) -> list[bytes]:
        """Returns the messages without their lengths, and without the ids, line numbers and context of errors."""
        text = sql.encode() + b"\0"
        parts = [(b"P", b"\0" + text + b"\0\0"), (b"B", bytes(8)), (b"D", b"P\0"), (b"E", bytes(5)), (b"S", b"")]
        reply = self.ask(b"".join(message(*part) for part in (parts if self.is_extended else [(b"Q", text)])), wait)
        messages = []
        while reply and not reply.startswith(b"<"):
            size = 1 + struct.unpack("!I", reply[1:5])[0]
            body = reply[5:size]
            if reply.startswith(b"E"):
                body = re.sub(rb"(Process|process|transaction) \d+|\0L\d+|\0W[^\0]*", b"", body)
            messages.append(reply[:1] + body)
            reply = reply[size:]
        return [*messages, reply]


def postgres_case(name: str, is_extended: bool, is_real: bool) -> list[list[bytes]]:
    """Row 1 of `t` has a write of the transaction, and its next statement fails."""
    client, other = Postgres(is_extended), Postgres()
    other.run("truncate t; insert into t values (1, 0), (2, 0), (3, 0)")
    client.run("begin isolation level " + ("read committed" if name == "deadlock" else "serializable"))
    client.run("select sum(v) from t")
    client.run("with w as (update t set v = 1 where k = 1 returning k) table w")
    sql, wait = "commit" if name == "commit" else "update t set v = 1 where k = 2", 0.2
    if is_real and name == "update":
        other.run("update t set v = 0 where k = 2")
    elif is_real and name == "commit":
        other.run("begin isolation level serializable; select sum(v) from t; update t set v = 0 where k = 3; commit")
    elif is_real and name == "deadlock":
        other.run("begin; set deadlock_timeout = '1min'; update t set v = 0 where k = 2; update t set v = 0 where k = 1")
        wait = 2
    elif is_real:
        Postgres().run("begin; update t set v = 0 where k = 2; select pg_sleep(2)")
        kill = "select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'transactionid'"
        Postgres().run(f"select pg_sleep(0.4); {kill}")
        wait = 2
    replies = [client.run(sql, wait)]
    if name != "shutdown":
        replies += [client.run("select 1"), client.run("end")]
    other.socket.close()
    time.sleep(2)
    return [*replies, Postgres().run("select v from t where k = 1 for share nowait")]


def postgres() -> None:
    Postgres().run("create table t (k int primary key, v int)")
    cases = [(name, is_extended) for name in ["update", "commit", "deadlock", "shutdown"] for is_extended in (0, 1)]
    injected = [postgres_case(name, bool(is_extended), False) for name, is_extended in cases]
    for (name, is_extended), replies in zip(cases, injected, strict=True):
        same(replies, postgres_case(name, bool(is_extended), True))


class MySql(Connection):
    def __init__(self) -> None:
        super().__init__(3306)
        self.ask(b"", 0.2)
        # The capabilities are those of protocol 4.1, with transactions and the name of a database.
        self.send(struct.pack("<IIB23x", 0xA208, 1 << 24, 8) + b"shop\0\0shop\0", 1)

    def send(self, payload: bytes, sequence: int = 0) -> bytes:
        return self.ask(struct.pack("<I", len(payload) | sequence << 24) + payload, 0.2)

    def run(self, sql: str) -> bytes:
        return self.send(b"\3" + sql.encode())


def mysql_case(is_prepared: bool, is_real: bool) -> list[bytes]:
    client, other = MySql(), MySql()
    for sql in ["truncate t", "insert into t values (1, 0), (2, 0), (3, 0)"]:
        other.run(sql)
    statement = client.send(b"\x16update t set v = ? where k = 2")[5:9]
    for sql in ["begin", "replace into t values (1, 1)"]:
        client.run(sql)
    # InnoDB rolls the smaller transaction back.
    for sql in ["begin", *(f"update t set v = 5 where k = {k}" for k in (2, 3, 1))] if is_real else []:
        other.run(sql)
    execute = b"\x17" + statement + struct.pack("<BIB", 0, 1, 0)
    replies = [client.send(execute + b"\1\1\0\7") if is_prepared else client.run("update t set v = 7 where k = 2")]
    other.run("rollback")
    replies += [client.run("select @@in_transaction, sum(v) from t")]
    # This execution relies on the types of the first one.
    return replies + ([client.send(execute + b"\0\7")] if is_prepared else [])


def mysql() -> None:
    MySql().run("create table t (k int primary key, v int)")
    injected = [mysql_case(is_prepared, False) for is_prepared in (False, True)]
    client = MySql()
    for sql in ["begin", "insert into t values (4, 0)"]:
        client.run(sql)
    shutdown = client.run("delete from t")
    same(MySql().run("select k from t where k > 2 for update nowait"), MySql().run("select k from t where k = 3"))
    same(injected, [mysql_case(is_prepared, True) for is_prepared in (False, True)])
    # MySQL 9.6 sends these bytes if it gets SIGTERM while the statement waits for a lock. MariaDB only closes.
    same(shutdown, b"$\0\0\1\xff\x1d\x04#08S01Server shutdown in progress<closed>")


def grpc_errors() -> None:
    import grpc

    channel = grpc.insecure_channel("store:80")

    def call(method: str, request: bytes) -> object:
        try:
            return channel.unary_unary(f"/Bank/{method}")(request, timeout=3)
        except grpc.RpcError as failure:
            return failure.code(), failure.initial_metadata(), failure.trailing_metadata()

    same(call("Add", b"a"), b"added")
    for status in [b"UNAVAILABLE", b"DEADLINE_EXCEEDED"]:
        same(call("Add", status), call("Fail", status))
    same(call("Read", b""), b"a\nUNAVAILABLE\nDEADLINE_EXCEEDED\n")


{
    "errors": http_errors,
    "parts": http_parts,
    "redis": redis,
    "scripts": redis_scripts,
    "postgres": postgres,
    "mysql": mysql,
    "grpc": grpc_errors,
}[sys.argv[1]]()
