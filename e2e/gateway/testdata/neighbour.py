# Usage: neighbour.py RESOURCE PIECES-A-SECOND one|many [PIECES]
# Takes a resource piece by piece, as fast as it can with a rate of 0, and goes on when that fails.
import itertools, mmap, os, socket, sys, threading, time

resource, rate, many = sys.argv[1], float(sys.argv[2]), sys.argv[3] == "many"
pieces = range(int(sys.argv[4])) if len(sys.argv) > 4 else itertools.count()
kept, block = [], b"x" * (1 << 20)

def rest():
    time.sleep(3600)

def memory(n):
    if not many:
        kept.append(block * 4)
    elif os.fork() == 0:
        kept.append(block * 4)
        rest()

def shared(n):
    kept.append(mmap.mmap(-1, 4 << 20))
    kept[-1].write(block * 4)

def disk(n):
    with open("/film/%d" % os.getpid(), "ab") as f:
        f.write(block)

def inodes(n):
    open("/film/%d-%d" % (os.getpid(), n), "w").close()

def processes(n):
    if many:
        os.posix_spawn("/bin/sleep", ["sleep", "3600"], {})
    else:
        threading.Thread(target=rest).start()

def files(n):
    os.open("/dev/null", os.O_RDONLY)

def sockets(n):  # unlike files, each has an inode of its own
    socket.socket(socket.AF_UNIX).detach()

def processor(n):
    pass

def bandwidth(n):  # in small files, since a node stops whoever is about to fill its disk
    f = os.open("/film/%d" % os.getpid(), os.O_WRONLY | os.O_CREAT)
    os.pwrite(f, block, n % 8 << 20)
    if n % 8 == 7:
        os.fsync(f)
    os.close(f)

if resource in ("server", "shared"):
    kept.append(socket.create_server(("", 8080)))
if resource == "server":
    resource = "memory"

threading.stack_size(1 << 18)
if many and resource not in ("memory", "processes"):
    os.fork(), os.fork(), os.fork()
    rate /= 8
take, began = globals()[resource], time.monotonic()
print("began", flush=True)
for n in pieces:
    try:
        take(n)
    except (OSError, RuntimeError):
        time.sleep(0.01)
    ahead = began + n / rate - time.monotonic() if rate else 0
    if ahead > 0:  # without fine timers, even a sleep of 0 lasts a tick
        time.sleep(ahead)
print("done", flush=True)
rest()
