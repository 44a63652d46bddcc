"""An HTTP store with a log, which one thread syncs for all writers. Usage: machine_store.py PORT [FLAG...]

greedy     acknowledges the records that arrived during a sync, too
dsync      has no such thread, and opens its log with O_DSYNC
identity   needs a file that it wrote at its first start, without a sync
temporary  keeps its log in TMPDIR
survey     prints in its second life what it finds of the first
by-address creates files in an order that depends on its heap
"""
import http.server, os, socket, stat, sys, tempfile, threading, time

flags = set(sys.argv[2:])
path = os.path.join(tempfile.gettempdir() if "temporary" in flags else ".", "log")
is_new = not os.path.exists(path)
data, changed, written, synced = {}, threading.Condition(), 0, 0


def survey():
    scratch = os.path.join(tempfile.gettempdir(), "survey")
    boot = open("/proc/sys/kernel/random/boot_id").read().strip()
    if is_new:
        os.mkfifo("fifo")
        socket.socket(socket.AF_UNIX).bind("socket")
        os.chmod(".", 0o710)
        open(scratch, "w").close()
        with open("first", "w") as file:
            print(boot, time.monotonic(), file=file)
        return os.sync()
    first_boot, first_clock = open("first").read().split()
    kept = {
        "permissions": stat.S_IMODE(os.stat(".").st_mode) == 0o710,
        "fifo": os.path.exists("fifo") and stat.S_ISFIFO(os.stat("fifo").st_mode),
        "socket": os.path.exists("socket") and stat.S_ISSOCK(os.stat("socket").st_mode),
        "temporary": os.path.exists(scratch),
        "boot_id": boot == first_boot,
        "clock": time.monotonic() > float(first_clock),
    }
    print("kept:", *[name for name in kept if kept[name]], "only", flush=True)


def sync_for_all():
    global synced
    while True:
        with changed:
            changed.wait_for(lambda: written > synced)
            covered = written
        os.fsync(log)
        with changed:
            synced = written if "greedy" in flags else covered
            changed.notify_all()


def append(record):
    global written
    if "dsync" in flags:
        return os.write(log, record)
    with changed:
        if (count := os.write(log, record)) < len(record):
            print("wrote", count, "of", len(record), flush=True)
            os._exit(1)
        own = written = written + 1
        changed.notify_all()
        changed.wait_for(lambda: synced >= own)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self, body=None):
        body = data.get(self.path, b"") if body is None else body
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"]))
        append(b"\n%s %s ." % (self.path.encode(), value))
        data[self.path] = value
        self.do_GET(b"")


if "survey" in flags:
    survey()
if "by-address" in flags:
    for part in {type("Part", (), {"name": f"part{index}"})() for index in range(8)}:
        open(part.name, "a").close()
log = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | (os.O_DSYNC if "dsync" in flags else 0))
data.update((line.split()[0].decode(), line.split()[1]) for line in open(path, "rb") if b" ." in line)
if "identity" in flags:
    if is_new:
        open("identity", "w").write("me")
    assert open("identity").read() == "me"
threading.Thread(target=sync_for_all, daemon=True).start()
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
