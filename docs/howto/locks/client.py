"""Passes each request of Schism on to the lock service."""
import json
import socket
import sys


def carry_out(line: str) -> dict:
    request = json.loads(line)
    try:
        connection = socket.create_connection((request["host"], request["port"]), timeout=0.4)
    except OSError as error:
        return {"refused": True, "error": str(error)}
    with connection:
        try:
            connection.sendall(line.encode())
            return {"ok": json.loads(connection.makefile("rb").readline())}
        except (OSError, ValueError) as error:
            return {"unknown": True, "error": str(error)}


for line in sys.stdin:
    print(json.dumps(carry_out(line)), flush=True)
