"""A client command for a store behind HTTP. It reports only the status of an error."""

import http.client
import json
import sys

for line in sys.stdin:
    request = json.loads(line)
    connection = http.client.HTTPConnection(request["host"], request["port"])
    connection.request(request["op"].upper(), "/" + request["key"], str(request.get("value", "")))
    response = connection.getresponse()
    value = response.read().decode() or None
    print(json.dumps({"ok": value} if response.status in (200, 404) else {"error": response.status}), flush=True)
