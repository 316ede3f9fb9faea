package leases

import (
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// ExclusiveMount is the mount of a share that a single task writes to. It is kept open, because only writes to a mount in the kernel's table can be
// aborted, and a mount that is in use stays there.
type ExclusiveMount struct {
	at   string
	sync func(root *os.File)
	fail func(at string)
	hold func(root *os.File) (release func())

	mu      sync.Mutex // also held while it is being opened, which may block until the server answers
	root    *os.File
	release func()
}

// OpenMount opens a mount in the background. The function sync returns when the server has received everything that was written, or will never
// receive the rest; fail aborts everything that waits for the server.
func OpenMount(at string, sync func(root *os.File), fail func(at string)) *ExclusiveMount {
	return OpenHeldMount(at, sync, fail, func(*os.File) func() { return func() {} })
}

// OpenHeldMount is like OpenMount, but lets hold keep the mount open elsewhere until this process has closed it.
func OpenHeldMount(at string, sync func(root *os.File), fail func(at string), hold func(root *os.File) (release func())) *ExclusiveMount {
	w := &ExclusiveMount{at: at, sync: sync, fail: fail, hold: hold}
	go func() { _, _ = w.open() }() // if that fails, it is opened when it is needed
	return w
}

func (w *ExclusiveMount) open() (*os.File, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.root != nil {
		return w.root, nil
	}
	root, err := os.Open(w.at)
	if err == nil {
		w.root, w.release = root, w.hold(root)
	}
	return root, err
}

// pinned reports whether the mount is certain to stay when writes to it are aborted.
func (w *ExclusiveMount) pinned() bool {
	if !w.mu.TryLock() {
		return true
	}
	defer w.mu.Unlock()
	return w.root != nil
}

// Close releases the mount.
func (w *ExclusiveMount) Close() {
	go func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.root != nil {
			_ = w.root.Close()
			w.root = nil
			w.release()
		}
	}()
}

// ErrUnflushed means that writes may still be on their way to the server.
var ErrUnflushed = errors.New("the latest writes may still reach the server")

// Flush returns when the server has received what was written, or will receive no more of it, so that another node may write next. The function ended
// reports whether the writers have exited. After patience, whatever waits for the server is aborted, repeatedly, since a process that was killed in
// fsync goes on with its next file. After limit Flush gives up.
func (w *ExclusiveMount) Flush(ended func() bool, patience, limit time.Duration) error {
	synced, syncing := make(chan error, 1), false
	every := time.NewTicker(patience / 100)
	defer every.Stop()
	for begun := time.Now(); time.Since(begun) < limit; {
		if !syncing && ended() {
			syncing = true
			go func() {
				root, err := w.open()
				if err == nil {
					w.sync(root)
				}
				synced <- err
			}()
		}
		select {
		case err := <-synced:
			if err == nil {
				return nil
			}
			syncing = false
		case <-every.C:
		}
		if time.Since(begun) >= patience && w.pinned() {
			w.fail(w.at)
		}
	}
	return ErrUnflushed
}

// SyncMount syncs a mount. Writes that fail in it are not sent later.
func SyncMount(root *os.File) { _ = unix.Syncfs(int(root.Fd())) }

// AbortMount aborts everything that waits for the server of a mount.
func AbortMount(at string) { _ = unix.Unmount(at, unix.MNT_FORCE|unix.UMOUNT_NOFOLLOW) }
