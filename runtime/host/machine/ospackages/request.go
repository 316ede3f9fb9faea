package ospackages

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/go-logr/logr"

	"warren.io/warren/runtime/internal/delay"
)

// blindInterval is how often files are looked at if they cannot be watched.
const blindInterval = time.Minute

// RebootRequest follows whether the operating system asks for a reboot.
type RebootRequest struct {
	flags files
	dnf   *dnf // nil if the machine has none
}

// RequestOfSystem returns the request of the system in a root directory. Debian and zypper create a file, and dnf has
// to be asked.
func RequestOfSystem(root string, log logr.Logger) *RebootRequest {
	flags := files{filepath.Join(root, "/run"), []string{"reboot-required", "reboot-needed"}}
	return &RebootRequest{flags: flags, dnf: findDnf(root, log)}
}

// RequestByFile returns a request that lasts while a file exists.
func RequestByFile(path string) *RebootRequest {
	return &RebootRequest{flags: files{filepath.Dir(path), []string{filepath.Base(path)}}}
}

// Time returns when the system last asked for a reboot, or zero if it needs none.
func (r *RebootRequest) Time() time.Time {
	at := r.flags.modified()
	if at.IsZero() && r.dnf != nil {
		return r.dnf.requestedAt()
	}
	return at
}

// Start calls onChange whenever Time may have changed, until ctx ends.
func (r *RebootRequest) Start(ctx context.Context, onChange func()) {
	go r.flags.watch(ctx, onChange)
	if r.dnf != nil {
		go r.dnf.follow(ctx, onChange)
	}
}

// files are some names in one directory.
type files struct {
	dir   string
	names []string
}

// modified returns when any of the files was last written, or zero if none exists.
func (f files) modified() (latest time.Time) {
	for _, name := range f.names {
		if at := modified(filepath.Join(f.dir, name)); at.After(latest) {
			latest = at
		}
	}
	return latest
}

// watch calls onChange at once, and then whenever a file may have changed, until ctx ends.
func (f files) watch(ctx context.Context, onChange func()) {
	for ok := true; ok; ok = delay.Sleep(ctx, blindInterval) {
		f.watchDir(ctx, onChange)
		onChange()
	}
}

// watchDir returns when ctx ends, or it cannot watch.
func (f files) watchDir(ctx context.Context, onChange func()) {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return
	}
	defer watcher.Close()
	if watcher.Add(f.dir) != nil {
		return
	}
	onChange()
	for {
		select {
		case e := <-watcher.Events:
			if e.Name == f.dir { // it may be gone
				return
			}
			if slices.Contains(f.names, filepath.Base(e.Name)) {
				onChange()
			}
		case <-watcher.Errors: //nolint:errcheck // events were lost
			onChange()
		case <-ctx.Done():
			return
		}
	}
}
