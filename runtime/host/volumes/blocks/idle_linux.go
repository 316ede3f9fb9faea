package blocks

import (
	"encoding/binary"
	"errors"
	"hash/maphash"
	"os"
	"path"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// idleFiles knows the files of a tree that a walk need not look at. Writes to a mapping and asynchronous ones make no
// event, but they need an open file. So a file is idle if nobody had it open for writing at some time, and fanotify
// has reported neither an open nor a change of it since.
type idleFiles struct {
	mu       sync.Mutex
	events   *os.File          // nil while nothing is watched
	fd       int               // of events
	inodes   map[uint64]uint64 // by the checksum of their handle
	versions map[uint64]uint64 // by inode
	since    time.Time         // when the watch began
	buffer   []byte
}

const (
	idleEvents = unix.FAN_OPEN | unix.FAN_MODIFY | unix.FAN_ATTRIB | unix.FAN_MOVE_SELF | unix.FAN_DELETE_SELF
	// watchLife is how long a watch is trusted, and how long it takes until one that has failed is tried again.
	watchLife = time.Hour
	// eventPause lets the kernel merge the events of a busy file.
	eventPause = 100 * time.Millisecond
)

// A tree is watched from minWatched entries on, and a file is idle after minIdle. Tests lower both.
var minWatched, minIdle = 5000, time.Minute

// isOverlayWorkDir reports whether an entry shows that a task has mounted an overlay on its volume. Before Linux 6.5,
// what is written through that makes no event.
func isOverlayWorkDir(e *Entry) bool { return e.Mode == TypeDir && path.Base(e.Path) == "work" }

// update takes in all events up to now, and reports whether the file system of a directory is watched.
// With mayStart it begins a watch that is due.
func (w *idleFiles) update(dir string, mayStart bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if mayStart && time.Since(w.since) > watchLife {
		w.start(dir)
	}
	// This changes nothing, but fails if the file system was mounted anew.
	if w.events != nil && w.mark(unix.FAN_MARK_REMOVE, unix.FAN_ACCESS, dir) != nil {
		w.stop()
	}
	w.drain()
	return w.events != nil
}

func (w *idleFiles) mark(action uint, events uint64, dir string) error {
	return unix.FanotifyMark(w.fd, action|unix.FAN_MARK_FILESYSTEM, events, unix.AT_FDCWD, dir)
}

func (w *idleFiles) start(dir string) {
	w.stop()
	w.since = time.Now()
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_REPORT_FID|unix.FAN_NONBLOCK|unix.FAN_CLOEXEC, unix.O_RDONLY)
	if err != nil {
		return
	}
	w.events, w.fd, w.buffer = os.NewFile(uintptr(fd), "fanotify"), fd, make([]byte, 16<<10)
	w.inodes, w.versions = map[uint64]uint64{}, map[uint64]uint64{}
	if w.mark(unix.FAN_MARK_ADD, idleEvents, dir) != nil {
		w.stop()
		return
	}
	go w.follow(w.events)
}

func (w *idleFiles) stop() {
	if w.events != nil {
		w.events.Close()
	}
	w.events, w.inodes, w.versions = nil, nil, nil
}

// follow keeps the kernel's queue from overflowing, until the watch has ended or nobody has renewed it.
func (w *idleFiles) follow(events *os.File) {
	conn, err := events.SyscallConn()
	hasEvents := func(fd uintptr) bool {
		n, err := unix.IoctlGetUint32(int(fd), unix.TIOCINQ)
		return n > 0 || err != nil
	}
	for err = errors.Join(err, events.SetReadDeadline(time.Now().Add(2*watchLife))); err == nil; <-time.After(eventPause) {
		err = conn.Read(hasEvents)
		w.mu.Lock()
		if w.drain(); err != nil && w.events == events {
			w.stop()
		}
		w.mu.Unlock()
	}
}

// drain reads the events that are queued.
func (w *idleFiles) drain() {
	const maxEvent = 512
	for w.events != nil {
		n, err := unix.Read(w.fd, w.buffer)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return
		case err != nil || !w.forget(w.buffer[:n]):
			w.stop()
		case n < len(w.buffer)-maxEvent: // that was all
			return
		}
	}
}

// forget forgets the files that events are about. It returns false if some were lost.
func (w *idleFiles) forget(events []byte) bool {
	// An event has its metadata, a header, the ID of the file system, and the length, type and bytes of the handle.
	const lengthAt, handleAt = unix.FAN_EVENT_METADATA_LEN + 12, unix.FAN_EVENT_METADATA_LEN + 20
	for len(events) > 0 {
		size := binary.NativeEndian.Uint32(events)
		if size <= handleAt {
			return false
		}
		sum := maphash.Bytes(checkSeed, events[handleAt:][:binary.NativeEndian.Uint32(events[lengthAt:])])
		if inode, known := w.inodes[sum]; known {
			delete(w.inodes, sum)
			delete(w.versions, inode)
		}
		events = events[size:]
	}
	return true
}

// has reports whether the file with a stamp is idle.
func (w *idleFiles) has(s Stamp) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return s.Version != 0 && w.versions[s.Inode] == s.Version
}

// add adds a file if it is idle.
func (w *idleFiles) add(found *mirror.Entry) {
	if !found.Is(TypeFile) || found.Stat.Nlink != 1 || time.Since(time.Unix(found.Stat.Ctim.Unix())) < minIdle {
		return
	}
	fd, err := found.Open()
	if err != nil {
		return
	}
	defer unix.Close(fd) //nolint:errcheck // nothing was written
	handle, _, err := unix.NameToHandleAt(fd, "", unix.AT_EMPTY_PATH)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drain() // the open above has made an event
	var st unix.Stat_t
	if err != nil || w.events == nil || mayHaveWriter(fd) || unix.Fstat(fd, &st) != nil {
		return
	}
	stamp := stampOf(&st)
	if stamp == stampOf(&found.Stat) {
		w.inodes[maphash.Bytes(checkSeed, handle.Bytes())], w.versions[stamp.Inode] = stamp.Inode, stamp.Version
	}
}

// mayHaveWriter asks for a read lease, which the kernel refuses while a file is open or mapped for writing.
func mayHaveWriter(fd int) bool {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return true
	}
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK)
	return err != nil
}
