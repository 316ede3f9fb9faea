package volumes

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/mirror"
)

// checkRoomForCopy returns an error if a copy of a directory would fill its disk. It counts the files only if the disk is more than half
// full, since that takes as long as copying small ones.
func checkRoomForCopy(from, to string) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(from, &disk); err != nil {
		return err
	}
	if RoomToGrow(to) == 0 && CheckSpace(int64(disk.Blocks-disk.Bfree)*disk.Bsize, to) == nil { // a pool would grow by that much
		return nil
	}
	return CheckSpace(DiskUsage(from), to)
}

// watchSpace returns a context that is cancelled when a copy is about to fill the disk, and the progress function that checks it.
func watchSpace(ctx context.Context, to string, progress func(int64)) (context.Context, context.CancelCauseFunc, func(mirror.Stats)) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, cancel, func(s mirror.Stats) {
		if err := CheckSpace(0, to); err != nil {
			cancel(err)
		}
		if progress != nil {
			progress(s.Written + s.Shared)
		}
	}
}

// CheckSpace returns an error if a copy of some size would fill the disk, which tasks need, too. It resizes the
// automatic pool if that helps.
func CheckSpace(need int64, to string) error {
	takes := ""
	if need > 0 {
		takes = "it takes " + v1.Size(meta.Bytes(need)) + ", and "
	}
	return checkSpace(need, to, takes)
}

// CheckWrite is CheckSpace for the next n bytes of a stream, whose size is not known.
func CheckWrite(n int, to string) error { return checkSpace(int64(n), to, "") }

func checkSpace(need int64, to, takes string) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(to, &disk); err != nil {
		return err
	}
	free := int64(disk.Bavail) * disk.Bsize
	rest := int64(disk.Blocks) * disk.Bsize / 50
	if missing := need + rest - free; missing > 0 && !growAround(to, missing) && !shrinkBeside(to, missing) {
		free += RoomToGrow(to)
		return fmt.Errorf("%w: %s%s are free on its disk, of which %s stay free for tasks", host.ErrNoSpace, takes, v1.Size(meta.Bytes(free)), v1.Size(meta.Bytes(rest)))
	}
	return nil
}

// maxSnapshotPause is just below the freezer's own limit. It is so long because users rely on snapshots that need it.
var maxSnapshotPause = 53 * time.Second

// snapshotPart is the share of one volume in a snapshot that is being made.
type snapshotPart struct {
	id, from, tmp string
	shares        bool // its files can share their data with the copy
	options       mirror.Options
	last          mirror.Stats
	copied        atomic.Int64 // by the present pass
}

type snapshotParts []*snapshotPart

// pass makes a pass for each volume.
func (parts snapshotParts) pass(ctx context.Context, isLast bool) (sum mirror.Stats, err error) {
	for _, p := range parts {
		p.options.Last = isLast
		if p.last, err = mirror.Pass(ctx, p.from, filepath.Join(p.tmp, contentDir), p.options); err != nil {
			return sum, &partError{p.id, err}
		}
		sum.Changed, sum.Read, sum.Shared = sum.Changed+p.last.Changed, sum.Read+p.last.Read, sum.Shared+p.last.Shared
	}
	return sum, nil
}

// partError is an error in copying one volume.
type partError struct {
	id string
	error
}

// Unwrap returns the cause.
func (e *partError) Unwrap() error { return e.error }

func (parts snapshotParts) copied() (bytes int64) {
	for _, p := range parts {
		bytes += p.copied.Load()
	}
	return bytes
}

// copy copies data that tasks may be writing to: in passes until little is left to do, and the rest while they are
// frozen. Where files can share their data on disk, the passes only clone what has changed.
func (s *Snapshots) copy(ctx context.Context, parts snapshotParts, progress func(int64)) (still time.Duration, err error) {
	var ids, dirs []string
	for _, p := range parts {
		ids, dirs, p.shares = append(ids, p.id), append(dirs, p.from), mirror.CanReflink(p.from, p.tmp)
		if isDrafted := p.options.Memory != nil; !p.shares && !isDrafted {
			if err := checkRoomForCopy(p.from, p.tmp); err != nil {
				return 0, err
			}
		}
		var cancel context.CancelCauseFunc
		ctx, cancel, p.options.Progress = watchSpace(ctx, p.tmp, func(n int64) {
			if p.copied.Store(n); progress != nil {
				progress(parts.copied())
			}
		})
		defer cancel(nil)
		p.options.Memory = cmp.Or(p.options.Memory, &mirror.Memory{})
	}
	defer func() {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	}()
	writers, err := s.writersOf(dirs)
	if err != nil {
		return 0, err
	}
	freezer := &blocks.Freezer{Limit: maxSnapshotPause, Pauses: s.pausesOf(slices.Min(ids))}
	if len(writers) > 0 {
		if err := parts.preCopy(ctx, freezer); err != nil {
			return 0, err
		}
	}
	lastPass := func(ctx context.Context) error {
		_, err := parts.pass(ctx, true)
		return err
	}
	return s.withWriters(ids, dirs, func(writers []string) (time.Duration, error) {
		freeze := func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
			return s.tasks.WhileFrozen(ctx, writers, work)
		}
		if len(writers) == 0 { // nobody waits, however long it takes
			return freeze(ctx, lastPass)
		}
		return freezer.Freeze(ctx, freeze, lastPass)
	})
}

// preCopy makes the passes before the freeze. Each one is the forecast for the next.
func (parts snapshotParts) preCopy(ctx context.Context, freezer *blocks.Freezer) (err error) {
	var last mirror.Stats
	for next := (blocks.Forecast{Work: 1 << 60}); freezer.NeedsPass(next); {
		began := time.Now()
		if last, err = parts.pass(ctx, false); err != nil {
			return err
		}
		// This pass had to sync, and to share the disk with the tasks, so the last one may be much faster.
		took := time.Since(began)
		next.Pause, next.Fits = took, took <= 3*freezer.Limit
		if onlyWalked := last.Changed < 16 && last.Read+last.Shared < 1<<20; !onlyWalked { // which no further pass shortens
			next.Work = int64(took)
		}
	}
	allShare := !slices.ContainsFunc(parts, func(p *snapshotPart) bool { return !p.shares })
	if err := freezer.Check(last.Read, allShare && last.Read == 0); err != nil { // files with chattr +C on Btrfs cannot be cloned
		return err
	}
	for _, p := range parts {
		if !p.shares {
			continue
		}
		if err := mirror.Sync(p.from); err != nil { // only data on disk can be shared
			return &partError{p.id, err}
		}
	}
	return nil
}
