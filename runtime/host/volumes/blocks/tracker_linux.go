package blocks

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/store/durable"
)

// Tracker remembers a tree from one capture to the next, so that those cost what has changed. It knows the idle files,
// and where files can share blocks, it keeps baselines of the busy ones. All captures of the tree share it.
type Tracker struct {
	dir         string
	hasRoom     func() bool
	lastCapture atomic.Pointer[time.Time]
	idle        idleFiles

	turn      chan struct{}        // a lock for the rest
	baselines map[uint64]*baseline // by inode; nil until they are loaded
	unsaved   bool
	hot       hotFiles
}

const (
	// trackerFile lists the baselines. All other files of a tracker are their clones.
	trackerFile    = "baselines"
	frameBaselines = 'l'
)

// NewTracker returns a tracker with a directory on the file system of its tree. Baselines hold on to the blocks that
// writers replace, so it makes new ones only if hasRoom agrees. The directory may be removed at any time.
func NewTracker(dir string, hasRoom func() bool) *Tracker {
	return &Tracker{dir: dir, hasRoom: hasRoom, turn: make(chan struct{}, 1)}
}

// MaxTrackedInterval is the longest time between two captures for which a tracker is worth what it costs meanwhile.
const MaxTrackedInterval = 90 * time.Minute

// beginCapture reports whether the capture before was recent.
func (t *Tracker) beginCapture() bool {
	last := t.lastCapture.Swap(new(time.Now()))
	return last != nil && time.Since(*last) < MaxTrackedInterval
}

// use calls work with the lock held, and saves what that has changed.
func (t *Tracker) use(ctx context.Context, work func() error) error {
	select {
	case t.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() {
		for _, b := range t.baselines {
			b.close()
		}
		<-t.turn
	}()
	if t.baselines == nil {
		t.load()
	}
	err := work()
	_ = t.save() // the list on disk is only incomplete, and a backup is needed most when its disk fails
	return err
}

// open returns the baseline of a file, or nil.
func (t *Tracker) open(inode uint64) *baseline {
	b := t.baselines[inode]
	if b == nil || b.clone != nil {
		return b
	}
	var err error
	if b.clone, err = os.OpenFile(filepath.Join(t.dir, b.name), os.O_RDWR, 0); err != nil {
		t.remove(inode)
		return nil
	}
	return b
}

// create returns an empty baseline for a file, or nil. No list on disk can know its name.
func (t *Tracker) create(inode uint64) *baseline {
	if !t.hasRoom() || os.MkdirAll(t.dir, 0o700) != nil {
		return nil
	}
	b := &baseline{name: rand.Text(), used: time.Now()}
	var err error
	if b.clone, err = os.OpenFile(filepath.Join(t.dir, b.name), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
		return nil
	}
	t.baselines[inode] = b
	return b
}

func (t *Tracker) remove(inode uint64) {
	if b := t.baselines[inode]; b != nil {
		b.close()
		_ = os.Remove(filepath.Join(t.dir, b.name)) // or else the next load does
		delete(t.baselines, inode)
	}
}

// save writes the list if it has changed. If it cannot, it removes the baselines, whose open clones remain usable.
// Clones may be changed only after it has succeeded.
func (t *Tracker) save() error {
	if !t.unsaved {
		return nil
	}
	var list []byte
	var err error
	for inode, b := range t.baselines {
		if b.unsynced && t.open(inode) != nil {
			err, b.unsynced = errors.Join(err, b.clone.Sync()), false
		}
		list = b.appendTo(appendNumbers(list, inode))
	}
	var frame bytes.Buffer
	out := newFrameWriter(&frame)
	if err = errors.Join(err, out.put(frameBaselines, list), out.Flush()); err == nil {
		err = durable.WriteBlocking(filepath.Join(t.dir, trackerFile), frame.Bytes())
	}
	if err != nil {
		err = os.RemoveAll(t.dir)
	}
	t.unsaved = err != nil
	return err
}

// load reads the list, and removes the files that it does not have.
func (t *Tracker) load() {
	t.baselines = map[uint64]*baseline{}
	if t.dir == "" {
		return
	}
	known := map[string]bool{trackerFile: true}
	frame, _ := os.ReadFile(filepath.Join(t.dir, trackerFile))
	kind, m, err := (&frameReader{in: bytes.NewReader(frame)}).get()
	for err == nil && kind == frameBaselines && len(m.Left) > 0 {
		if inode, b := m.Number(), parseBaseline(m); m.Err == nil {
			t.baselines[inode], known[b.name] = b, true
		}
	}
	entries, _ := os.ReadDir(t.dir)
	for _, e := range entries {
		if !known[e.Name()] {
			_ = os.Remove(filepath.Join(t.dir, e.Name()))
		}
	}
}

// maxIdle is how long a small file keeps its baseline without a change.
const maxIdle = time.Hour

// prune removes the baselines that a tree no longer needs.
func (t *Tracker) prune(l *listing) {
	for _, f := range l.changed {
		if b := t.baselines[f.Stamp.Inode]; b != nil {
			b.used = time.Now()
		}
	}
	needed := make(map[uint64]bool, len(t.baselines))
	for _, e := range l.entries {
		if b := t.baselines[e.Stamp.Inode]; b != nil && e.Size >= minTracked {
			needed[e.Stamp.Inode] = e.Size >= largeFile || time.Since(b.used) < maxIdle
		}
	}
	for inode := range t.baselines {
		if !needed[inode] {
			t.remove(inode)
		}
	}
}
