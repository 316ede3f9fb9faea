package logship

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/chans"
)

// What a watch of a directory waits for.
const (
	entryChanges = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_MOVE_SELF
	anyChange    = entryChanges | unix.IN_MODIFY
)

// watcher reports that something has changed. Each watch fires once, which fsnotify cannot do, so a task that writes
// without pause causes one event for each count and not for each line.
type watcher struct {
	changed chan struct{}
	events  *os.File // nil before the first watch
	fd      int
	// incomplete is set when a watch could not be made, so that the caller has to poll.
	incomplete bool
}

func (w *watcher) watch(dir string, events uint32) {
	err := w.open()
	if err == nil {
		_, err = unix.InotifyAddWatch(w.fd, dir, events|unix.IN_ONESHOT)
	}
	if err != nil && !errors.Is(err, unix.ENOENT) { // the watch of its parent tells when it appears
		w.incomplete = true
	}
}

func (w *watcher) open() (err error) {
	if w.events != nil {
		return nil
	}
	if w.fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err != nil {
		return err
	}
	w.events = os.NewFile(uintptr(w.fd), "inotify")
	go func() {
		buffer := make([]byte, 4096)
		for {
			if _, err := w.events.Read(buffer); err != nil {
				return
			}
			chans.Notify(w.changed)
		}
	}()
	return nil
}

func (w *watcher) close() {
	if w.events != nil {
		_ = w.events.Close()
	}
}
