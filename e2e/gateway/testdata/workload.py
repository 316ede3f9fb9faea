# Usage: workload.py PROGRAM NUMBER...
# Sizes are in MiB, and rates in MiB a second. Most programs begin their work at a cue, which a restart forgets.
import http.server, mmap, os, random, subprocess, sys, threading, time

block, kept = b"x" * (1 << 20), []

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass

def serve():
    threading.Thread(target=http.server.HTTPServer(("", 8080), Handler).serve_forever, daemon=True).start()

def cue():
    while not os.path.exists("/tmp/cue"):
        time.sleep(0.1)
    os.remove("/tmp/cue")

def paced(size, rate):
    for n in range(size):
        yield n
        if n % 4 == 3:
            time.sleep(4 / rate)

def take(size, rate):
    for _ in paced(size, rate):
        kept.append(bytearray(block))

def server(size):
    take(size, 1000)
    serve()

def crash(size):
    take(size, 1000)
    sys.exit(1)

def grow(first, size, rate):
    take(first, 1000)
    print("set up")
    cue()
    take(size - first, rate)

def model(rate):  # the test knows the size only once this program runs
    print("set up")
    cue()
    size = int(open("/tmp/size").read())
    weights = mmap.mmap(-1, size << 20, mmap.MAP_PRIVATE)
    for _ in range(size):
        weights.write(block)
    time.sleep(3)
    weights.seek(size - 100 << 20)
    weights.madvise(mmap.MADV_DONTNEED, weights.tell())
    for _ in paced(100, rate):
        weights.write(block)
    kept.append(weights)
    time.sleep(3)

def record(rate):
    with open("/v/film", "ab") as f:
        print("set up")
        cue()
        for _ in paced(sys.maxsize, rate):
            f.write(block)

def export(size, rate):  # only it knows that its file can go
    with open("/v/export", "wb") as f:
        print("set up")
        cue()
        for _ in paced(size, rate):
            f.write(block)
        os.fsync(f.fileno())
    os.remove("/v/export")

def queue(size, rate):
    print("set up")
    cue()  # the link fails
    for n in paced(size, rate):
        with open("/v/%d" % n, "wb") as f:
            f.write(block)
    print("queued")
    cue()  # it returns
    for name in os.listdir("/v"):
        os.remove("/v/" + name)

def journal():
    with open("/v/journal", "ab", buffering=0) as f:
        serve()
        while True:
            f.write(block[:16384])
            os.fsync(f.fileno())
            time.sleep(0.05)

def lookup(size, seconds):
    with open("/v/tiles", "w+b") as f:
        for _ in range(size):
            f.write(block)
        os.fsync(f.fileno())
        tiles = mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ)
    print("set up")
    cue()
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        tiles[random.randrange(len(tiles))]
        time.sleep(0.001)

def restore(size, rate):
    print("set up")
    cue()
    psql = subprocess.Popen(["psql", "-1", "-v", "ON_ERROR_STOP=1", "-f-", "postgres://postgres:secret@db"], stdin=subprocess.PIPE)
    psql.stdin.write(b"create table notes (note text);\ncopy notes from stdin;\n")
    for _ in paced(size, rate):
        psql.stdin.write((block[:1023] + b"\n") * 1024)
    psql.communicate(b"\\.\n")
    if psql.returncode:
        sys.exit(1)

globals()[sys.argv[1]](*map(int, sys.argv[2:]))
print("done")
time.sleep(3600)
