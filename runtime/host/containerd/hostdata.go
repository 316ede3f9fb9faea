package containerd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/sys/mountinfo"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
)

// hostDataInterval is how often a waiting task looks for its data. No single watch covers a mount, a rename and
// parents that do not exist yet.
const hostDataInterval = 2 * time.Second

// awaitHostData reports whether the host paths of a task have their data. If not, it says so, and returns when it is
// time to look again.
func (w *worker) awaitHostData(want host.Task) bool {
	problem := w.h.missingHostData(want)
	if problem == "" {
		return true
	}
	w.publishPulling(problem, time.Time{}, v1.ReasonHostDataMissing)
	ctx, done := w.interruptible(want)
	if ctx == nil {
		return false
	}
	defer done()
	for delay.Sleep(ctx, hostDataInterval) {
		if w.h.missingHostData(want) != problem {
			break
		}
	}
	return false
}

// missingHostData says which host path of a task is empty in place of its data, or returns "".
func (e *env) missingHostData(t host.Task) string {
	for _, name := range t.Template.DataPaths() {
		switch {
		case !e.isEmptyHostPath(name):
		case slices.Contains(t.HostData, name) && !e.hasHadHostPath(name):
			return fmt.Sprintf("the data of hostPath %s is not on this machine; restore it, or create a file there to start without it", name)
		default:
			if point := e.bareMountPoint(name); point != "" {
				return fmt.Sprintf("the disk at %s is not mounted; mount it, "+
					"or, if hostPath %s no longer needs it, remove its line from %s", point, name, e.hostDisks().known)
			}
		}
	}
	return ""
}

// isEmptyHostPath reports whether an allowed path is missing, or a directory as empty as a new file system.
func (e *env) isEmptyHostPath(name string) bool {
	f, err := e.openHostPath(name)
	if err != nil {
		return errors.Is(err, errNoHostPath) // the start reports other errors
	}
	defer f.Close()
	dir, err := os.Open(fmt.Sprintf("/proc/self/fd/%d/", f.Fd())) // the slash keeps a FIFO from blocking
	if err != nil {
		return false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(2)
	return errors.Is(err, io.EOF) || slices.Equal(names, []string{"lost+found"})
}

// bareMountPoint returns where tasks have had a disk at or above a path that is not mounted now, or "".
func (e *env) bareMountPoint(name string) string {
	// Unlike hostDisks.unmounted, this touches no other mount point, whose server may not answer. Nor does it read fstab,
	// which may list a stick that was never there.
	known, _ := readLines(e.hostDisks().known)
	for dir := resolveExisting(name); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if mounted, _ := mountinfo.Mounted(dir); mounted {
			break // the path is on this disk, whatever was above it
		}
		if slices.Contains(known, dir) {
			return dir
		}
	}
	return ""
}

// hostPathMark returns the file that exists once a task has had a host path on this machine.
func (e *env) hostPathMark(name string) string {
	return filepath.Join(e.hostPathMarks(), fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
}

func (e *env) hasHadHostPath(name string) bool {
	_, err := os.Stat(e.hostPathMark(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// rememberHostData records that a task has its host paths on this machine. From then on they may be empty.
func (e *env) rememberHostData(t *host.Task) {
	for _, name := range t.Template.DataPaths() {
		e.rememberHostPath(name)
	}
}

func (e *env) rememberHostPath(name string) {
	f, err := e.openHostPath(name)
	if err != nil {
		return
	}
	_ = f.Close()
	e.rememberDisk(name)
	if e.hasHadHostPath(name) {
		return
	}
	mark := e.hostPathMark(name)
	err = errors.Join(os.MkdirAll(filepath.Dir(mark), 0o700), durable.Write(mark, []byte(name+"\n")))
	if err != nil {
		e.log.Error(err, "cannot record that this machine has a host path", "path", name)
	}
}

func (e *env) hostPathMarks() string { return filepath.Join(e.cfg.DataDir, "host-paths") }

// predatesHostPathMarks reports whether tasks have run here under a release that made no marks. It has to be called
// before the host makes its directories.
func (e *env) predatesHostPathMarks() bool {
	if _, err := os.Stat(e.hostPathMarks()); err == nil {
		return osfile.Exists(e.pendingHostPaths())
	}
	if _, err := os.Stat(e.paths.Bin); err == nil {
		return true
	}
	_ = os.MkdirAll(e.hostPathMarks(), 0o700) // the next directory reports a disk that takes none
	return false
}

// markEarlierHostPaths records the host paths of the first desired tasks after an upgrade. The caller holds the lock.
func (h *Host) markEarlierHostPaths(want map[string]*host.Task) {
	stopsAll := h.keepLogs.Load() // which says nothing about the tasks of this node
	if !h.lacksHostPathMarks || stopsAll {
		return
	}
	h.lacksHostPathMarks = false
	var names []string
	for _, t := range want {
		names = append(names, t.Template.DataPaths()...)
	}
	go h.markHostPaths(names) // nobody waits, since a disk on a server may never answer
}

// pendingHostPaths returns the file that lists the paths of an earlier release until all have their marks.
func (e *env) pendingHostPaths() string { return e.hostPathMarks() + ".pending" }

// markHostPaths prefers the paths of an interrupted start, since a task that has come later may wait for its data.
func (e *env) markHostPaths(names []string) {
	pending := e.pendingHostPaths()
	if earlier, _ := readLines(pending); earlier != nil {
		names = slices.DeleteFunc(earlier, func(name string) bool { return name == "" })
	} else if err := durable.Write(pending, []byte(strings.Join(names, "\n"))); err != nil {
		e.log.Error(err, "cannot list the host paths of the earlier release")
	}
	// Also without host paths, or the next start would trust a task that waits for its data by then.
	_ = os.MkdirAll(e.hostPathMarks(), 0o700)
	var marking sync.WaitGroup
	for _, name := range names {
		marking.Go(func() { e.rememberHostPath(name) })
	}
	marking.Wait()
	_ = os.Remove(pending) // or the next start marks them again
}
