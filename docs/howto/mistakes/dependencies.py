"""Mistakes with queues, caches, proxies, databases and streams. Node 1 is the service, unless a class says otherwise."""
import os
import socket
import threading
from collections import deque

from service import Answer, Service, main

MISDIRECTED: Answer = 421, "this node serves no clients"
PACKET_BYTES: int = 1400


class Queue(Service):
    """Node 1 queues each write, and sends it until node 2, the consumer, confirms it. Until then, reads fail."""

    def start(self) -> None:
        self.packets = socket.socket(type=socket.SOCK_DGRAM)
        self.packets.bind(self.members[self.node - 1])
        self.last = 0
        self.unconfirmed: set[bytes] = set()
        self.applied: dict[str, list[int]] = {}
        threading.Thread(target=self.deliver if self.node == 1 else self.consume).start()

    def handle(self, method: str, path: str, body: str) -> Answer:
        if self.node == 2:
            return super().handle("GET", path, "") if method == "QUERY" else MISDIRECTED
        if method == "GET":
            return (503, "the consumer is behind") if self.unconfirmed else (200, self.call(2, "QUERY", path))
        message = f"{self.last + 1} {path} {body}".encode()
        if len(message) > PACKET_BYTES:
            return 413, "a write must fit into one packet"
        self.last += 1
        self.unconfirmed.add(message)
        self.packets.sendto(message, self.members[1])
        return 200, ""

    def deliver(self) -> None:
        self.packets.settimeout(0.2)
        while True:
            try:
                self.unconfirmed.discard(self.packets.recv(PACKET_BYTES))
            except TimeoutError:
                for message in sorted(self.unconfirmed):
                    self.packets.sendto(message, self.members[1])

    def consume(self) -> None:
        while True:
            message = self.packets.recv(PACKET_BYTES)
            number, key, value = message.decode().split()
            applied = self.applied.setdefault(key, [0])
            if self.is_wanted(int(number), applied):
                if int(number) <= max(applied):
                    print(f"message {number} comes {'twice' if int(number) in applied else 'late'}", flush=True)
                applied.append(int(number))
                self.put(key, value)
            self.packets.sendto(message, self.members[0])

    def is_wanted(self, number: int, applied: list[int]) -> bool:
        return number > max(applied)


class QueueTwice(Queue):
    """Broken: the consumer applies a message again, and so undoes a later one."""

    def is_wanted(self, number: int, applied: list[int]) -> bool:
        return super().is_wanted(number, applied) or self.is_broken and number in applied


class QueueLate(Queue):
    """Broken: the consumer skips messages that come twice, but applies one that a later one has overtaken."""

    def is_wanted(self, number: int, applied: list[int]) -> bool:
        return super().is_wanted(number, applied) or self.is_broken and number not in applied


class StaleCache(Service):
    """Node 1 is the origin, and the others are caches that ask it whether their copy is current.

    Broken: a cache serves its copy if the origin does not answer.
    """

    def handle(self, method: str, path: str, body: str) -> Answer:
        if self.node == 1:
            is_current = method == "VALIDATE" and self.get(path) == body
            return (200, "current") if is_current else super().handle(method, path, body)
        if method == "PUT":
            self.call(1, "PUT", path, body)
            return super().handle(method, path, body)
        try:
            answer = self.call(1, "VALIDATE", path, self.get(path) or "")
            if answer != "current":
                self.put(path, answer)
        except OSError:
            if not self.is_broken or path not in self.values:
                raise
            print(f"the origin does not answer, so {path} comes from the cache", flush=True)
        return super().handle(method, path, body)


class RetryingProxy(Service):
    """Node 1 is the origin. Each other node is a proxy for the one before it, and tries a request three times.

    Broken: retries have no budget, so two proxies send nine times the load to an origin that fails.
    """

    def start(self) -> None:
        self.requests = 0
        self.retries = 0

    def put(self, key: str, value: str) -> None:
        with open(key, "w") as file:
            file.write(value)
            file.flush()
            os.fsync(file.fileno())
        super().put(key, value)

    def handle(self, method: str, path: str, body: str) -> Answer:
        if path == "metrics":
            return 200, f"requests_total {self.requests}\n"
        self.requests += 1
        if self.node == 1:
            return super().handle(method, path, body)
        for _ in range(2):
            try:
                return 200, self.call(self.node - 1, method, path, body)
            except OSError:
                if not self.is_broken and self.retries >= self.requests / 10:
                    raise
                self.retries += 1
        return 200, self.call(self.node - 1, method, path, body)


class PreparedStatements(Service):
    """Node 2 is a database, and node 3 its standby. After any error, the service fails over to the standby.

    Broken: it keeps the statements that it has prepared at the old database.
    """

    def start(self) -> None:
        self.database = 2
        self.statements: dict[str, str] = {}
        self.is_promoted = False

    def handle(self, method: str, path: str, body: str) -> Answer:
        if self.node > 1:
            return self.handle_in_database(method, path, body)
        try:
            if method not in self.statements:
                self.statements[method] = self.call(self.database, "PREPARE", method)
            return 200, self.call(self.database, "EXECUTE", f"{self.statements[method]}/{path}", body)
        except OSError:
            if self.database == 2 and not self.is_broken:
                self.statements.clear()
            self.database = 3
            raise

    def handle_in_database(self, method: str, path: str, body: str) -> Answer:
        if method == "REPLICATE":
            return (409, "promoted") if self.is_promoted else super().handle("PUT", path, body)
        if method not in ("PREPARE", "EXECUTE"):
            return MISDIRECTED
        self.is_promoted = True
        if method == "PREPARE":
            name = f"s{self.node}_{len(self.statements)}"
            self.statements[name] = path
            return 200, name
        name, key = path.split("/")
        if name not in self.statements:
            return 400, f"prepared statement {name} does not exist"
        if self.statements[name] == "PUT" and self.node == 2:
            self.call(3, "REPLICATE", key, body)
        return super().handle(self.statements[name], key, body)


class SlowReceiver(Service):
    """Streams each write as an event to node 2, through a buffer. Reads ask the receiver.

    Broken: a full buffer drops its oldest event, instead of refusing the new one.
    """

    def start(self) -> None:
        self.buffer: deque[str] = deque(maxlen=8)
        self.is_sending = False
        self.changed = threading.Condition()
        if self.node == 1:
            threading.Thread(target=self.send).start()

    def handle(self, method: str, path: str, body: str) -> Answer:
        if self.node == 2 and method == "POST":
            self.values.update(event.split() for event in body.splitlines())
            return 200, ""
        if self.node == 2:
            return super().handle("GET", path, "") if method == "QUERY" else MISDIRECTED
        with self.changed:
            if method == "GET":
                self.changed.wait_for(lambda: not self.buffer and not self.is_sending)
                return 200, self.call(2, "QUERY", path)
            if len(self.buffer) == self.buffer.maxlen and not self.is_broken:
                return 429, "the receiver is behind"
            self.buffer.append(f"{path} {body}")
            self.changed.notify_all()
        return 200, ""

    def send(self) -> None:
        while True:
            with self.changed:
                self.is_sending = False
                self.changed.notify_all()
                self.changed.wait_for(lambda: self.buffer)
                events = "\n".join(self.buffer)
                self.buffer.clear()
                self.is_sending = True
            self.call(2, "POST", "events", events, timeout=3600)


main()
