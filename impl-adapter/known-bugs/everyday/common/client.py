"""A client command that sends each of Schism's requests as the JSON body of `POST /OP`.

The servers respond with status 400 or 503 only if the request had no effect.
"""

import contextlib
import http.client
import json
import sys
from typing import Any


def send(request: dict[str, Any]) -> dict[str, Any]:
    connection = http.client.HTTPConnection(request["host"], int(request["port"]), timeout=0.9)
    with contextlib.closing(connection):
        try:
            connection.connect()
        except OSError as error:
            return {"refused": True, "error": str(error)}
        try:
            connection.request("POST", "/" + request["op"], json.dumps(request))
            response = connection.getresponse()
            body = response.read().decode()
            if response.status == 200:
                return {"ok": json.loads(body)}
        except (OSError, ValueError, http.client.HTTPException) as error:
            return {"unknown": True, "error": str(error)}
    outcome = "refused" if response.status in (400, 503) else "unknown"
    return {outcome: True, "error": f"{response.status} {body}"}


for line in sys.stdin:
    print(json.dumps(send(json.loads(line))), flush=True)
