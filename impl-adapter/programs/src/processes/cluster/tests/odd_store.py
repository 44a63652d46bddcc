"""A correct store whose nodes share one folder, with one oddity. Usage: odd_store.py ODDITY ID PORT [PORTS [SECOND_PORT]]"""
import os
import socket
import sys
import threading
import time

oddity, me, port = sys.argv[1:4]
print(f"log line of node {me}", flush=True)
has_restarted, began, hoarded = os.path.exists("started"), time.time(), {}
if has_restarted:
    if oddity == "slow-start":
        time.sleep(600)
    if oddity == "no-restart":
        sys.exit("stale lock file")
    if oddity == "forgets":
        os.system("rm ../k*")
    open("../failed-over", "w").close()
open("started", "w").close()
peers = []


def answer(method, key, body):
    if oddity == "password":
        return 401, b"token needed"
    if oddity == "unformed" and not os.path.exists("../formed"):
        return 503, b"no cluster yet"
    if oddity == "jams" and os.path.exists("../k1"):
        return 503, b"jammed"
    is_stuck = {"stuck": True, "stuck-key": key == "/k1", "warms-up": time.time() < began + 0.5}.get(oddity)
    if has_restarted and is_stuck:
        return 503, b"not now"
    leads = me == ("2" if os.path.exists("../failed-over") else "1")
    if oddity == "leader-only" and not leads:
        return 503, b"not the leader"
    if oddity == "read-only" and has_restarted and method == "PUT":
        return 503, b"read-only replica"
    if oddity == "hoards" and (method, key) == ("PUT", "/k1"):
        hoarded[key] = body
        return 500, b"no quorum"
    if key in hoarded:
        return 200, hoarded[key]
    if oddity == "connects" and not peers:
        peers.extend(socket.create_connection(("127.0.0.1", int(peer))) for peer in sys.argv[4].split(","))
    with open(".." + key, "ab+") as file:
        if method == "PUT":
            file.write(b"%f %s\n" % (time.time(), body))
            return 200, b""
        file.seek(0)
        lag = 0.3 if oddity == "lags" and me == "2" else -1
        values = [line.split()[1] for line in file if float(line.split()[0]) < time.time() - lag]
    if (me, key) == ("2", "/k1"):
        if oddity == "dies":
            os._exit(101)
        values = {"garbage": [b"\0corrupt"], "invents": [b"77"], "loses": []}.get(oddity, values)
    return (200, values[-1]) if values else (404, b"")


def serve(client):
    lines = client.makefile("rb")
    while words := lines.readline().decode().split():
        length = 0
        while header := lines.readline().strip().lower():
            if header.startswith(b"content-length"):
                length = int(header.split(b":")[1])
        status, body = answer(*words[:2], lines.read(length))
        if oddity == "slow-put" and words[:2] == ["PUT", "/k1"]:
            time.sleep(1.2)
        client.sendall(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


others = [socket.create_server(("127.0.0.1", int(other))) for other in sys.argv[5:]]
server = socket.create_server(("127.0.0.1", int(port)))
while True:
    threading.Thread(target=serve, args=(server.accept()[0],), daemon=True).start()
