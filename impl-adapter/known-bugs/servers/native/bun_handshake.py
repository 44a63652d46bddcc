#!/usr/bin/env python3
"""Bun 1.5.0: after one handshake has timed out, the Redis client never connects again.

Usage, with `bun` and `redis-server` in PATH: bun_handshake.py

A proxy leaves the first connection unanswered, and forwards all later ones to a healthy Redis.
"""

import socket
import subprocess
import sys
import tempfile
import threading

WRITES = """
const client = new Bun.RedisClient(process.env.URL);
for (let i = 0; i < 6; i++) {
  console.log(await client.set("k", "1").catch((error) => error.message));
  await Bun.sleep(3000);
}
process.exit(0);
"""


def copy(source: socket.socket, target: socket.socket) -> None:
    while data := source.recv(4096):
        target.sendall(data)


def serve(listener: socket.socket, redis_socket: str, clients: list[socket.socket]) -> None:
    while True:
        clients.append(listener.accept()[0])
        if len(clients) > 1:
            redis = socket.socket(socket.AF_UNIX)
            redis.connect(redis_socket)
            for pair in (clients[-1], redis), (redis, clients[-1]):
                threading.Thread(target=copy, args=pair, daemon=True).start()


def main() -> int:
    clients: list[socket.socket] = []
    with tempfile.TemporaryDirectory() as directory, socket.create_server(("127.0.0.1", 0)) as listener:
        path = f"{directory}/redis.sock"
        server = ["redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir", directory]
        with subprocess.Popen(server, stdout=subprocess.DEVNULL) as redis:
            threading.Thread(target=serve, args=(listener, path, clients), daemon=True).start()
            url = f"URL=redis://127.0.0.1:{listener.getsockname()[1]}"
            bun = ["env", url, "DO_NOT_TRACK=1", f"HOME={directory}", "bun", "--no-install", "-e", WRITES]
            try:
                subprocess.run(bun, check=True, timeout=60)
            finally:
                redis.terminate()
    print("reproduced: there was only one connection" if len(clients) == 1 else "not reproduced")
    return 0 if len(clients) == 1 else 1


if __name__ == "__main__":
    sys.exit(main())
