"""The client command for broker.py, which takes Schism's requests as they are."""

import json
import socket
import sys

for line in sys.stdin:
    request, outcome = json.loads(line), "refused"
    try:
        with socket.create_connection((request["host"], request["port"])) as connection:
            outcome = "unknown"
            connection.sendall(line.encode())
            response = {"ok": json.loads(connection.makefile().readline())}
    except (OSError, ValueError) as error:
        response = {outcome: True, "error": str(error)}
    print(json.dumps(response), flush=True)
