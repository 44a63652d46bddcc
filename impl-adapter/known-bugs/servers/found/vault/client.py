"""Schism's client for Vault. Each key is a secret in the engine at `kv`."""

import json
import sys
import urllib.error
import urllib.request


def perform(request: dict) -> dict:
    body = json.dumps({"value": request["value"]}).encode() if request["op"] == "put" else None
    url = f"http://{request['host']}:{request['port']}/v1/kv/{request['key']}"
    try:
        response = urllib.request.urlopen(urllib.request.Request(url, body, {"X-Vault-Token": "test"})).read()
    except urllib.error.HTTPError as error:
        text = error.read().decode().strip()
        if not body and text == '{"errors":[]}':
            return {"ok": None}
        return {"unknown": True, "error": f"{error.code} {text}"}
    except OSError as error:
        return {"unknown": True, "error": str(error)}
    return {"ok": None if body else json.loads(response)["data"]["value"]}


for line in sys.stdin:
    print(json.dumps(perform(json.loads(line))), flush=True)
