"""A client that never sees the writes of other processes to k1, except the final ones. With `forgets`, it misses its own, too."""
import json, os, sys
own = {}
for line in sys.stdin:
    request = json.loads(line)
    key, path = request["key"], f"{sys.argv[1]}/{request['key']}"
    if "value" in request and (key != "k1" or request["value"] >= 900_000):
        open(path, "w").write(str(request["value"]))
    elif "value" in request and "forgets" not in sys.argv:
        own[key] = request["value"]
    value = int(open(path).read()) if os.path.exists(path) else own.get(key)
    print(json.dumps({"ok": None if "value" in request else value}), flush=True)
