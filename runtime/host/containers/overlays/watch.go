package overlays

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/delay"
)

const (
	settleTime   = 500 * time.Millisecond // lets a program remove the file with which it tests for write access
	pollInterval = 10 * time.Second       // when inotify is used up
)

// HasData reports whether a task has other files or other content than its sources. Owners, modes and times do not
// count: entry points set them at each start. What an update has replaced counts, so that a rollback finds it.
func (s *Store) HasData(task string) bool {
	if len(s.layersOf(task)) == 0 { // most tasks, which need not wait for the lock
		return false
	}
	mounting.Lock()
	defer mounting.Unlock()
	return slices.ContainsFunc(s.layersOf(task), func(l layer) bool {
		return l.has(change.isOfContent) || l.keepsReplacedData()
	})
}

// AwaitData waits until HasData is true. It returns false if ctx ends first, or if the task has no overlay.
func (s *Store) AwaitData(ctx context.Context, task string) bool {
	layers := s.layersOf(task)
	if len(layers) == 0 {
		return false
	}
	wait := func() { delay.Sleep(ctx, pollInterval) }
	if events, err := watch(layers); err == nil {
		defer events.Close()
		defer context.AfterFunc(ctx, func() { _ = events.Close() })()
		buffer := make([]byte, 4096)
		wait = func() { _, _ = events.Read(buffer) }
	}
	for delay.Sleep(ctx, settleTime) {
		if s.HasData(task) {
			return true
		}
		wait()
	}
	return false
}

// watch returns the events of the directories of the sources. Any other directory is a change already.
func watch(layers []layer) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	const mask = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_MODIFY | unix.IN_CLOSE_WRITE
	for _, l := range layers {
		for name, e := range l.base() {
			if e.Content.Kind != directory && name != Top {
				continue
			}
			if _, err := unix.InotifyAddWatch(fd, filepath.Join(l.merged(), name), mask|unix.IN_DONT_FOLLOW); err != nil {
				_ = unix.Close(fd)
				return nil, err
			}
		}
	}
	return os.NewFile(uintptr(fd), "inotify"), nil
}
