// Package shares mounts directories of servers: each once, however many tasks use it, for as long as one does.
//
// If a server does not answer, every access to its files blocks in the kernel, possibly forever. So only goroutines that nobody waits for longer than
// serverTimeout access them.
package shares

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/internal/chans"
)

// serverTimeout is how long a server may take to answer before that is reported.
const serverTimeout = 10 * time.Second

// maxUnmountDelay is how long the silence of its server keeps an unused SMB share mounted. The kernel gives up the
// connection after three minutes, so by then an unmount has little to wait for. A share whose password has changed is
// silent forever, and its attempts to log in may lock the account.
const maxUnmountDelay = 5 * time.Minute

// System mounts shares. Tests use another one than Kernel.
type System interface {
	// Mount returns when the share is mounted, which may be never.
	Mount(ctx context.Context, s host.Share, dir string) error
	Unmount(dir string, how UnmountMode) error
	// Sync returns when the server has received everything that was written to a mount, or will never receive the rest.
	Sync(root *os.File)
	// Abort aborts everything that waits for the server of a mount. The mount stays while it is in use.
	Abort(dir string)
	// Probe returns when the server of a mounted share has answered, even with an error.
	Probe(dir string)
}

// UnmountMode is a way to unmount a share.
type UnmountMode int

// The modes.
const (
	Clean UnmountMode = iota // after the server has received everything that was written
	Lazy                     // at once; writes are completed later
	Force                    // at once; outstanding writes fail, also those to other mounts of the same file system
)

// Table has the mounts of a node.
type Table struct {
	dir      string // in memory, empty after a reboot
	system   System
	log      logr.Logger
	patience time.Duration

	mu     sync.Mutex
	mounts map[string]*mountState // by ID
}

// mountState is a share, or the attempt to mount it.
type mountState struct {
	share      host.Share
	done       chan struct{} // closed when the attempt has ended
	err        error
	unmounting bool          // it is being unmounted
	probed     chan struct{} // closed when the server has answered the last probe
	probedAt   time.Time     // when that was sent
	silent     bool          // as Prune last reported it
	// exclusive is for a share that a single task writes to: it is released only when no writes are outstanding.
	exclusive *leases.ExclusiveMount
}

// tables has the table of each directory, which everybody in this process shares.
var tables sync.Map

// ForDir returns the table of a directory. It uses Kernel, unless SetSystem was called.
func ForDir(dir string, log logr.Logger) *Table {
	t, known := tables.LoadOrStore(dir, Open(dir, Kernel{}, log))
	if !known {
		defaultChild.setLog(log)
	}
	return t.(*Table)
}

// SetSystem replaces the table of a directory by one with another System.
func SetSystem(dir string, system System, log logr.Logger) { tables.Store(dir, Open(dir, system, log)) }

// Open returns a table for the mounts in a directory. It adopts those of an earlier process.
func Open(dir string, system System, log logr.Logger) *Table {
	if real, err := filepath.EvalSymlinks(filepath.Dir(dir)); err == nil { // as in the kernel's table of mounts
		dir = filepath.Join(real, filepath.Base(dir))
	}
	return &Table{dir: dir, system: system, log: log, patience: serverTimeout, mounts: map[string]*mountState{}}
}

// Path returns the mount point of a share.
func (t *Table) Path(id string) string { return filepath.Join(t.dir, id) }

// Mount mounts a share. If the server does not answer it returns an error, but the attempt continues in the background, and another call waits for
// the same one.
func (t *Table) Mount(ctx context.Context, s host.Share) error {
	m, err := t.begin(ctx, s)
	if err != nil {
		return err
	}
	if err := t.wait(ctx, m, m.done); err != nil || m.err != nil {
		return cmp.Or(err, m.err)
	}
	if at, _ := mountinfo.GetMounts(mountinfo.SingleEntryFilter(t.Path(s.ID))); len(at) > 0 {
		if err := checkLocks(s, at[0].VFSOptions); err != nil {
			return err
		}
	}
	return t.wait(ctx, m, t.probe(m)) // the server may have failed since
}

// wait waits for done, but no longer than a server may take.
func (t *Table) wait(ctx context.Context, m *mountState, done <-chan struct{}) error {
	late := time.NewTimer(t.patience)
	defer late.Stop()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-late.C:
		return fmt.Errorf("%s does not answer", m.share.Source)
	}
}

// probe returns a channel that is closed when the server has answered. At most one probe is outstanding.
func (t *Table) probe(m *mountState) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.probed == nil || chans.IsClosed(m.probed) {
		m.probed, m.probedAt = make(chan struct{}), time.Now()
		go func(done chan struct{}) {
			t.system.Probe(t.Path(m.share.ID))
			close(done)
		}(m.probed)
	}
	return m.probed
}

// begin returns the present or successful attempt to mount a share, or starts one.
func (t *Table) begin(ctx context.Context, s host.Share) (*mountState, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.mounts[s.ID]
	switch {
	case m != nil && m.unmounting:
		return nil, fmt.Errorf("%s is still being unmounted", s.Source)
	case m != nil && (!chans.IsClosed(m.done) || m.err == nil && t.stillMounted(s.ID)):
		return m, nil
	case m != nil:
		m.closeExclusive()
	}
	m = t.newMount(s)
	t.mounts[s.ID] = m
	go func() { // the attempt continues after the caller's ctx has ended
		if m.err = t.mount(context.WithoutCancel(ctx), s); m.err == nil && s.Exclusive {
			m.exclusive = t.openExclusive(s.ID)
		}
		close(m.done)
	}()
	return m, nil
}

func (t *Table) openExclusive(id string) *leases.ExclusiveMount {
	var told sync.Once
	abort := func(at string) {
		told.Do(func() { t.log.Info("a server does not answer; abandoning the last writes of a task", "mount", at) })
		t.system.Abort(at)
	}
	if _, isKernel := t.system.(Kernel); isKernel {
		return leases.OpenHeldMount(t.Path(id), t.system.Sync, abort, defaultChild.hold)
	}
	return leases.OpenMount(t.Path(id), t.system.Sync, abort)
}

// closeExclusive is for a share that is flushed, or that the shim has detached at the end of its lease.
func (m *mountState) closeExclusive() {
	if m.exclusive != nil {
		m.exclusive.Close()
	}
}

// stillMounted reports whether a share is still mounted, since somebody else may have unmounted it.
func (t *Table) stillMounted(id string) bool {
	there, err := isMounted(t.Path(id))
	return there || err != nil
}

func (t *Table) mount(ctx context.Context, s host.Share) error {
	dir := t.Path(s.ID)
	if there, err := isMounted(dir); err != nil {
		return err
	} else if there {
		return makeReadOnly(dir) // an earlier process mounted it, and may have been killed before this step
	}
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return err
	}
	if err := t.system.Mount(ctx, s, dir); err != nil {
		return err
	}
	if err := makeReadOnly(dir); err != nil {
		return errors.Join(fmt.Errorf("make the mount of %s read-only: %w", s.Source, err), t.system.Unmount(dir, Force))
	}
	return nil
}

// makeReadOnly makes the mount read-only for this machine, but not for tasks. Whoever deletes our directories recursively then deletes nothing on a
// server.
func makeReadOnly(dir string) error {
	err := unix.MountSetattr(unix.AT_FDCWD, dir, 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	if errors.Is(err, unix.ENOSYS) { // before 5.12
		err = unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV, "")
	}
	return err
}

// Close unmounts all shares at once, even if servers do not answer. It removes only empty directories.
func (t *Table) Close() error {
	all, err := mountsIn(t.dir)
	for _, m := range all {
		done := make(chan error, 1)
		go func() { done <- t.system.Unmount(m.Mountpoint, Force) }() // the last one may write back, and block forever
		select {
		case wrong := <-done:
			err = errors.Join(err, wrong)
		case <-time.After(t.patience):
			err = errors.Join(err, fmt.Errorf("unmount %s: its server does not answer", m.Mountpoint))
		}
	}
	entries, _ := os.ReadDir(t.dir)
	for _, e := range entries {
		err = errors.Join(err, os.Remove(filepath.Join(t.dir, e.Name())))
	}
	return err
}

// isMounted reads the kernel's table, since a call for the directory itself may block forever.
func isMounted(dir string) (bool, error) {
	all, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(dir))
	return len(all) > 0, err
}

// mountsIn returns the mounts directly in a directory.
func mountsIn(dir string) ([]*mountinfo.Info, error) {
	return mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return filepath.Dir(m.Mountpoint) != dir, false })
}

// sharesSuperblock reports whether another mount has the same file system, for which the kernel has only one client.
func sharesSuperblock(dir string) bool {
	all, err := mountinfo.GetMounts(nil)
	count, own := map[[2]int]int{}, [2]int{}
	for _, m := range all {
		device := [2]int{m.Major, m.Minor}
		if count[device]++; m.Mountpoint == dir {
			own = device
		}
	}
	return err != nil || count[own] > 1
}

// Prune unmounts all shares that are not used, and probes the servers of the others. It returns at once, with those that have stopped answering since
// the last call, and those that answer again.
func (t *Table) Prune(used func(id string) bool) (silent, back []host.Share) {
	t.adopt()
	for _, m := range t.idle() {
		if !used(m.share.ID) {
			t.unmountUnused(m)
			continue
		}
		was := m.silent
		t.mu.Lock()
		if m.probed != nil { // otherwise an earlier process knew best
			m.silent = !chans.IsClosed(m.probed) && (was || time.Since(m.probedAt) >= t.patience)
		}
		t.mu.Unlock()
		if m.silent && !was {
			silent = append(silent, m.share)
			t.markSilent(m.share.ID)
		} else if was && !m.silent {
			back = append(back, m.share)
			t.unmarkSilent(m.share.ID)
		}
		t.probe(m)
	}
	return silent, back
}

// unmountUnused begins to unmount a share. If that fails, the next Prune tries again.
//
// An SMB share waits for its server to answer. Unmounting it can deadlock with the reconnect in the kernel, as seen in
// Linux 6.1: the one holds the superblock and the other the session. Then no SMB share recovers until the next boot.
func (t *Table) unmountUnused(m *mountState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	needsAnswer := m.share.Driver == v1.DriverCIFS && m.err == nil && m.exclusive == nil
	if needsAnswer && m.probed != nil && !chans.IsClosed(m.probed) {
		if time.Since(m.probedAt) < maxUnmountDelay {
			return
		}
		needsAnswer = false
	}
	m.unmounting = true
	go func() {
		if needsAnswer && t.wait(context.Background(), m, t.probe(m)) != nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			m.unmounting = false
			return
		}
		_ = t.unmount(m, func() bool { return true })
	}()
}

// Silent returns the shares whose servers do not answer, sorted by ID.
func (t *Table) Silent() (silent []host.Share) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.mounts)) {
		if m := t.mounts[id]; m.silent {
			silent = append(silent, m.share)
		}
	}
	return silent
}

// silentMarker returns the file that exists while a server is reported as silent. The report stands until it is
// withdrawn, which may be up to the next process.
func (t *Table) silentMarker(id string) string { return t.Path(id) + ".silent" }

func (t *Table) markSilent(id string) {
	if err := os.WriteFile(t.silentMarker(id), nil, 0o600); err != nil {
		t.log.Error(err, "cannot record that a file server is silent")
	}
}

func (t *Table) unmarkSilent(id string) {
	_ = os.Remove(t.silentMarker(id)) // at worst the server is reported as back once more
}

func (t *Table) newMount(s host.Share) *mountState {
	_, err := os.Stat(t.silentMarker(s.ID))
	return &mountState{share: s, done: make(chan struct{}), silent: err == nil}
}

// Release returns when a share that a single task writes to is unmounted: its server has received what was written, or will receive no more of it.
// The function ended reports whether all processes of the task have exited.
func (t *Table) Release(id string, ended func() bool) error {
	t.adopt()
	t.mu.Lock()
	m := t.mounts[id]
	if m == nil || !chans.IsClosed(m.done) { // nobody wrote to a share that was never mounted
		t.mu.Unlock()
		return nil
	}
	if m.unmounting {
		t.mu.Unlock()
		return fmt.Errorf("%s: %w", m.share.Source, leases.ErrUnflushed)
	}
	if m.unmounting = true; m.exclusive == nil && m.err == nil {
		m.exclusive = t.openExclusive(id)
	}
	t.mu.Unlock()
	return t.unmount(m, ended)
}

// idle returns the shares that are neither being mounted nor unmounted.
func (t *Table) idle() (all []*mountState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.mounts {
		if !m.unmounting && chans.IsClosed(m.done) {
			all = append(all, m)
		}
	}
	return all
}

// adopt finds the mounts of an earlier process.
func (t *Table) adopt() {
	if _, err := os.Lstat(t.dir); errors.Is(err, os.ErrNotExist) {
		return // most nodes never have a share, and the mount table grows with each task
	}
	all, err := mountsIn(t.dir)
	if err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range all {
		if id := filepath.Base(at.Mountpoint); t.mounts[id] == nil {
			m := t.newMount(host.Share{ID: id, Source: at.Source})
			if at.FSType == "cifs" {
				m.share.Driver = v1.DriverCIFS
			}
			close(m.done)
			t.mounts[id] = m
			go func() { _ = makeReadOnly(at.Mountpoint) }() // the earlier process may have been killed before this step
		}
	}
}

// unmount waits until the server has received what was written, unless that takes too long, since nobody uses the share any more. Writes of an
// exclusive writer must not arrive later, so such a share stays mounted until that is certain: a plain unmount would remove it from the kernel's
// table first, and then its writes could not be aborted.
func (t *Table) unmount(m *mountState, ended func() bool) error {
	dir := t.Path(m.share.ID)
	there, err := isMounted(dir)
	way := Clean
	if mayBeThere := there || err != nil; mayBeThere && m.exclusive != nil {
		if err := m.exclusive.Flush(ended, t.patience, 3*t.patience); err != nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			m.unmounting = false
			return fmt.Errorf("%s: %w", m.share.Source, err)
		}
		way = Lazy // the shim may still have it open
	}
	m.closeExclusive()
	if there && err == nil {
		done := make(chan error, 1)
		go func() { done <- t.system.Unmount(dir, way) }()
		select {
		case err = <-done:
		case <-time.After(t.patience):
			err = errors.New("its server does not answer")
		}
		if err != nil {
			how := Force
			if sharesSuperblock(dir) {
				how = Lazy
			}
			t.log.Info("unmounting a share whose server does not answer", "source", m.share.Source, "because", err.Error())
			err = t.system.Unmount(dir, how)
		}
	}
	if err == nil {
		t.unmarkSilent(m.share.ID)
		err = os.Remove(dir)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.log.Error(err, "cannot unmount a share, trying again", "source", m.share.Source)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mounts, m.share.ID) // if it is still mounted, it is adopted again
	return nil
}
