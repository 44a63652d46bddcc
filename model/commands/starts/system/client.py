"""Carries out Schism's requests at a node. Each request and each answer is a line with JSON.

A request is {"op": "put", "key": "k1", "value": 3, "host": ..., "port": ...}, or the same with "get".
For a counter, "add" adds the value, and "count" reads the sum.
"""
import json
import socket
import sys


def carry_out(request: dict) -> dict:
    try:
        connection = socket.create_connection((request["host"], request["port"]), timeout=0.4)
    except OSError as error:
        # Say `refused` only if the operation can never take effect.
        return {"refused": True, "error": str(error)}
    with connection:
        try:
            connection.sendall(f"{request['op']} {request['key']} {request.get('value', '')}\n".encode())
            return {"ok": json.loads(connection.makefile("rb").readline())}
        except (OSError, ValueError) as error:
            # The node may have got the request.
            return {"unknown": True, "error": str(error)}


for line in sys.stdin:
    print(json.dumps(carry_out(json.loads(line))), flush=True)
