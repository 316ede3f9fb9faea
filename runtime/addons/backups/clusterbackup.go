package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/policy/schedule"
	"warren.io/warren/runtime/store"
)

// This file takes backups of a cluster and keeps the newest ones in a directory.

// checkEvery is the time between looks at the directory.
const checkEvery = time.Minute

// FileScheduler takes a backup in each interval if something has changed.
type FileScheduler struct {
	backup.Schedule
	Cluster string
	Log     logr.Logger
	// Revision returns that of the store. It is called often and reads memory only.
	Revision func() store.Revision
	Backup   func(context.Context) (*backup.Backup, error)
	Record   func(context.Context, control.Event)
	// SetHealth is told of the first failure in a row, and of nil whenever nothing fails.
	SetHealth func(error)

	mu      sync.Mutex
	running bool
	current time.Time // when the newest backup was last seen to hold everything
	err     error     // of the last try
}

// Current returns when the newest backup was last seen to hold everything, or the zero time.
func (s *FileScheduler) Current() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// Checks reports whether the last backup failed. A node without backups is ready, too.
func (s *FileScheduler) Checks(context.Context) []rpc.Check {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.running {
		return nil
	}
	c := rpc.Check{Name: "backup", OK: true}
	if s.err != nil {
		c.Message = "warning: " + s.err.Error()
	} else if s.current.IsZero() {
		c.Message = "there is none yet; the first waits for a service, a job or a volume"
	}
	return []rpc.Check{c}
}

// report records the outcome of a look at the directory. current is when its newest backup held everything.
func (s *FileScheduler) report(ctx context.Context, current time.Time, err error) {
	s.mu.Lock()
	before := s.err
	s.current, s.err = current, err
	s.mu.Unlock()
	switch {
	case err == nil:
		s.SetHealth(nil)
	case before == nil:
		s.Log.Error(err, "backup failed, trying again", "dir", s.Dir)
		cluster := meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}
		s.Record(ctx, control.Event{About: cluster, Warning: true, Reason: "BackupFailed", Message: err.Error()})
		s.SetHealth(err)
	}
}

// fileState is what Run remembers.
type fileState struct {
	schedule.Schedule
	last    fileEntry // the newest backup that was seen
	isGone  bool      // that is no longer there
	current time.Time // when that held everything
	failure error     // of the last attempt
	// The first backup waits for content until firstBy: even an empty cluster has keys that are worth one.
	firstBy time.Time
	unready store.Revision // at which there was none; 0 after each look at the directory
}

// Run takes backups until ctx ends. It is no controller, since it has to work while the agent does not.
func (s *FileScheduler) Run(ctx context.Context) error {
	if s.Dir == "" {
		s.SetHealth(nil) // there may have been a directory before
		return nil
	}
	s.mu.Lock()
	s.running = true
	s.mu.Unlock()
	for st := (&fileState{firstBy: time.Now().Add(s.Interval)}); ; {
		err := s.round(ctx, st)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil && datadisk.LooksUnmounted(s.Dir) {
			err = fmt.Errorf("no disk is mounted for %s, so the backups are on the system's own; "+
				"mount one, or choose a --backup-dir outside /mnt and /media", s.Dir)
		}
		s.report(ctx, st.current, err)
		for wait, _ := s.next(ctx, st); wait > 0; wait, _ = s.next(ctx, st) {
			if !delay.Sleep(ctx, wait) {
				return nil
			}
		}
	}
}

func (s *FileScheduler) next(ctx context.Context, st *fileState) (wait time.Duration, backUp bool) {
	plan := schedule.Plan{Every: s.Interval, CheckEvery: checkEvery, Last: st.current, Gone: st.isGone, Hold: s.hold(ctx, st)}
	return st.Next(plan, time.Now())
}

// round looks at the directory, and takes a backup if one is due.
func (s *FileScheduler) round(ctx context.Context, st *fileState) error {
	unchecked := st.Schedule
	found, err := newestFile(s.Dir, s.Cluster, s.Revision())
	if st.Checked(time.Now(), err == nil); err != nil {
		return err
	}
	if st.last.name == "" {
		st.last = found
		if !found.at.After(time.Now()) { // or else a clock is or was wrong, so its age is unknown
			st.current = found.at
		}
	}
	st.isGone, st.unready = found.rev < st.last.rev, 0
	if wait, backUp := s.next(ctx, st); wait > 0 || !backUp {
		if st.isGone && st.failure == nil {
			return fmt.Errorf("the last backup, %s, is no longer in %s", st.last.name, s.Dir)
		}
		return st.failure
	}
	began := time.Now()
	err = s.save(ctx)
	wroteInVain := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EIO) || errors.Is(err, encryption.ErrDamaged)
	if err != nil && !wroteInVain { // like a missing directory, this costs nothing
		st.Schedule, st.failure = unchecked, nil
		st.Checked(time.Now(), false)
		return err
	}
	st.Attempted(began, time.Now(), err == nil)
	if st.failure = err; err != nil {
		return err
	}
	st.current = time.Now()
	if written, _ := newestFile(s.Dir, s.Cluster, s.Revision()); written.name != "" {
		st.last, st.isGone = written, false
	}
	return nil
}

// save writes a backup if something has changed since the last one, reads it back, and removes the oldest.
func (s *FileScheduler) save(ctx context.Context) error {
	last, err := newestFile(s.Dir, s.Cluster, s.Revision())
	if err != nil || last.rev == s.Revision() {
		return err
	}
	passphrase, err := encryption.NewPassphrase(s.PassphraseFile, func(string) string { return "" })
	if err != nil {
		return err
	}
	b, err := s.Backup(ctx)
	if err != nil {
		return err
	}
	datadisk.MarkBackupDisk(s.Dir)
	path := filepath.Join(s.Dir, fileName(b.Header))
	if err := errors.Join(backup.RemoveUnfinished(s.Dir), b.Save(path, passphrase)); err != nil {
		return err
	}
	s.Log.Info("backup written", "file", path, "revision", b.Revision)
	return pruneFiles(s.Dir, s.Cluster, b.Revision, s.Keep)
}

// fileEntry is a backup in a directory, as its name describes it.
type fileEntry struct {
	name string
	at   time.Time
	rev  store.Revision
}

const timeFormat = "20060102T150405Z"

// fileName begins with the cluster, since several may share a directory, and sorts by time.
func fileName(h backup.Header) string {
	return fmt.Sprintf("warren-%s-%s-r%d.backup", h.Cluster, h.Created.UTC().Format(timeFormat), h.Revision)
}

// listFiles returns the backups of a cluster in a directory, oldest first, and ignores all other files. Their revisions give the order, since
// clocks may have been wrong. Those beyond the present revision come first: they are of a store that was given up.
func listFiles(dir, cluster string, present store.Revision) (all []fileEntry, err error) {
	if err := datadisk.CheckBackupDisk(dir); err != nil {
		return nil, fmt.Errorf("read --backup-dir: %w", err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read --backup-dir: %w", err)
	}
	for _, f := range files {
		e := fileEntry{name: f.Name()}
		rest, ours := strings.CutPrefix(e.name, "warren-"+cluster+"-")
		stamp, _, _ := strings.Cut(rest, "-")
		e.at, err = time.Parse(timeFormat, stamp)
		_, bad := fmt.Sscanf(strings.TrimPrefix(rest, stamp), "-r%d.backup", &e.rev)
		if ours && err == nil && bad == nil && e.name == fileName(backup.Header{Cluster: cluster, Created: e.at, Revision: e.rev}) {
			all = append(all, e)
		}
	}
	slices.SortStableFunc(all, func(a, b fileEntry) int { return cmp.Compare(a.rev, b.rev) })
	if i := slices.IndexFunc(all, func(e fileEntry) bool { return e.rev > present }); i >= 0 {
		all = slices.Concat(all[i:], all[:i])
	}
	return all, nil
}

func newestFile(dir, cluster string, present store.Revision) (fileEntry, error) {
	all, err := listFiles(dir, cluster, present)
	if len(all) == 0 {
		return fileEntry{}, err
	}
	return all[len(all)-1], nil
}

// pruneFiles removes the oldest backups until no more than keep are left.
func pruneFiles(dir, cluster string, present store.Revision, keep int) error {
	all, err := listFiles(dir, cluster, present)
	for len(all) > keep && err == nil {
		err = os.Remove(filepath.Join(dir, all[0].name))
		all = all[1:]
	}
	return err
}
