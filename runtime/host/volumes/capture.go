package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/freezer"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// capturer finds what has changed in volumes, for standbys, backups and moves.
type capturer struct {
	*env
	damage    *damageLog
	baselines *baselines
}

// capture captures one volume, as captureAll does.
func (c *capturer) capture(ctx context.Context, id string, tree blocks.Tree, o blocks.Options) (blocks.Result, error) {
	group := blocks.Group{Trees: []blocks.Tree{tree}, Freeze: tree.Freeze, Pauses: tree.Pauses}
	results, err := c.captureAll(ctx, []string{id}, group, []blocks.Options{o})
	return results[0], err
}

// captureAll captures volumes, and notes the damage that this shows. The capture during which the first sign
// appears fails, since it would pass for one from before.
func (c *capturer) captureAll(ctx context.Context, ids []string, group blocks.Group, options []blocks.Options) ([]blocks.Result, error) {
	wasDamaged, sinkFailed := make([]bool, len(ids)), make([]bool, len(ids))
	options = slices.Clone(options)
	for i, id := range ids {
		wasDamaged[i] = c.damage.isDamaged(id)
		sink := options[i].Sink
		options[i].Sink = func(b blocks.Block) error {
			err := sink(b)
			sinkFailed[i] = sinkFailed[i] || err != nil
			return err
		}
	}
	results, err := group.Capture(ctx, options)
	failed, _ := errors.AsType[*blocks.TreeError](err)
	for i, id := range ids {
		switch result := results[i]; {
		case result.Damaged != "":
			c.damage.note(id, fmt.Sprintf("%.200q has changed although nothing has written it", result.Damaged))
		case result.Vanished != "":
			c.damage.note(id, fmt.Sprintf("%.200q is gone although nothing has deleted it", result.Vanished))
		case failed != nil && failed.Tree == i && !sinkFailed[i]: // a sink is on another disk
			c.damage.noteReadError(id, failed.Err)
		}
		awaitErrorCount(c.path(id))
		c.damage.look(id)
		if err == nil && !wasDamaged[i] {
			err = errorOf(ids, i, c.damage.refuse(id))
		}
	}
	if failed != nil {
		err = errorOf(ids, failed.Tree, failed.Err)
	}
	return results, err
}

// errorOf names the volume that has caused an error, if there are several.
func errorOf(ids []string, i int, err error) error {
	if err == nil || len(ids) == 1 {
		return err
	}
	return fmt.Errorf("volume %s: %w", nameOf(ids[i]), err)
}

// Capture finds the blocks of one volume that differ from a base, as CaptureTogether does.
func (s *Snapshots) Capture(ctx context.Context, id string, o blocks.Options) (blocks.Result, error) {
	results, err := s.CaptureTogether(ctx, []string{id}, []blocks.Options{o})
	return results[0], err
}

// CaptureTogether captures volumes in one pause, as blocks.Group.Capture does, and returns a result for each.
// It holds their locks only while the tasks are frozen, so a slow sink holds up nothing else.
func (s *Snapshots) CaptureTogether(ctx context.Context, ids []string, options []blocks.Options) ([]blocks.Result, error) {
	none := make([]blocks.Result, len(ids))
	group := blocks.Group{Pauses: s.pausesOf(slices.Min(ids))}
	var dirs []string
	var held []*os.File
	for _, id := range ids {
		dir, err := s.data(id)
		if err != nil {
			return none, err
		}
		open, err := os.Open(dir) // keeps its inode number from being reused
		if err != nil {
			return none, err
		}
		defer open.Close()
		dirs, held, group.Trees = append(dirs, dir), append(held, open), append(group.Trees, s.store.capturer.treeOf(id))
	}
	allInPlace := func() (err error) {
		for i, id := range ids {
			err = cmp.Or(err, checkInPlace(id, held[i]))
		}
		return err
	}
	// Tasks that are slow to freeze are waiting for the disk, which another file system would not change.
	slow := &blocks.PauseError{Limit: blocks.MaxPauseOf(options), Reflinks: true}
	ctx = freezer.WithMaxWait(ctx, slow.Limit, slow)
	group.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
		return s.withWriters(ids, dirs, func(writers []string) (time.Duration, error) {
			if err := allInPlace(); err != nil {
				return 0, err
			}
			return s.tasks.WhileFrozen(ctx, writers, work)
		})
	}
	results, err := s.store.capturer.captureAll(ctx, ids, group, options)
	if err := allInPlace(); err != nil {
		return none, err
	}
	return results, err
}

// treeOf returns the data of a volume for a capture that freezes nothing.
func (c *capturer) treeOf(id string) blocks.Tree {
	tree := blocks.Tree{Dir: c.path(id), Scratch: c.beside(c.find(id))}
	if own, _ := onOtherDisk(tree.Scratch, tree.Dir); own { // clones must be on the volume's disk, where they may have no names
		tree.Scratch = tree.Dir
	} else {
		tree.Tracker = c.baselines.trackerOf(id)
	}
	tree.Reserve = func(n int64) error { return CheckWrite(int(n), tree.Scratch) }
	return tree
}

// checkInPlace returns an error if an open directory is no longer the data of a volume, as after a restore.
func checkInPlace(id string, held *os.File) error {
	was, err := held.Stat()
	if err != nil {
		return err
	}
	if now, err := os.Stat(held.Name()); err != nil || !os.SameFile(was, now) {
		return fmt.Errorf("%w: the data of volume %s was replaced while it was being read", host.ErrNotReady, nameOf(id))
	}
	return nil
}

func (s *Snapshots) pausesOf(id string) *blocks.Pauses {
	pauses, _ := s.pauses.LoadOrStore(id, &blocks.Pauses{})
	return pauses.(*blocks.Pauses)
}

// withWriters calls freeze with all tasks that can write to some volumes, while no other one can start to use them.
func (s *Snapshots) withWriters(ids, dirs []string, freeze func([]string) (time.Duration, error)) (time.Duration, error) {
	defer s.store.custodian.lock(ids...)()
	for {
		writers, err := s.writersOf(dirs)
		if err != nil {
			return 0, err
		}
		pause, err := freeze(writers)
		if err != nil {
			return pause, err
		}
		// A task that was about to start already had the directory.
		now, err := s.writersOf(dirs)
		if err != nil || !slices.ContainsFunc(now, func(t string) bool { return !slices.Contains(writers, t) }) {
			return pause, err
		}
	}
}

// writersOf returns the tasks that can write to any of some directories.
func (s *Snapshots) writersOf(dirs []string) (all []string, err error) {
	for _, dir := range dirs {
		writers, err := s.tasks.Writers(dir)
		if err != nil {
			return nil, err
		}
		all = append(all, writers...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// keepIndexesOnDisk lets the indexes of large volumes use the disk of the volumes.
func (f folders) keepIndexesOnDisk() {
	blocks.SpillTo(f.dir, func(n int64) error { return CheckWrite(int(n), f.dir) })
}
