package nodeops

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

// rebootRequest follows whether the operating system asks for a reboot.
type rebootRequest struct {
	flags requestFiles
	dnf   *dnf // nil if the machine has none
}

// RebootRequestOfSystem returns the request of the system in a root directory. Debian and zypper create a file, and dnf has
// to be asked.
func RebootRequestOfSystem(root string, log logr.Logger) *rebootRequest {
	flags := requestFiles{filepath.Join(root, "/run"), []string{"reboot-required", "reboot-needed"}}
	return &rebootRequest{flags: flags, dnf: findDnf(root, log)}
}

// RebootRequestByFile returns a request that lasts while a file exists.
func RebootRequestByFile(path string) *rebootRequest {
	return &rebootRequest{flags: requestFiles{filepath.Dir(path), []string{filepath.Base(path)}}}
}

// Time returns when the system last asked for a reboot, or zero if it needs none.
func (r *rebootRequest) Time() time.Time {
	at := r.flags.modified()
	if at.IsZero() && r.dnf != nil {
		return r.dnf.requestedAt()
	}
	return at
}

// Start calls onChange whenever Time may have changed, until ctx ends.
func (r *rebootRequest) Start(ctx context.Context, onChange func()) {
	go r.flags.watch(ctx, onChange)
	if r.dnf != nil {
		go r.dnf.follow(ctx, onChange)
	}
}

// requestFiles are some names in one directory.
type requestFiles struct {
	dir   string
	names []string
}

// modified returns when any of the files was last written, or zero if none exists.
func (f requestFiles) modified() (latest time.Time) {
	for _, name := range f.names {
		if at := modified(filepath.Join(f.dir, name)); at.After(latest) {
			latest = at
		}
	}
	return latest
}

// watch calls onChange at once, and then whenever a file may have changed, until ctx ends.
func (f requestFiles) watch(ctx context.Context, onChange func()) {
	for ok := true; ok; ok = delay.Sleep(ctx, blindInterval) {
		f.watchDir(ctx, onChange)
		onChange()
	}
}

// watchDir returns when ctx ends, or it cannot watch.
func (f requestFiles) watchDir(ctx context.Context, onChange func()) {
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
