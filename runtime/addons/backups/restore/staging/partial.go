package staging

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/unfinished"
)

// This file holds the data of a restore while it arrives, so that an interrupted restore resumes.
//
//	DIR/data          the tree so far
//	DIR/checkpoints   positions in the source up to which the tree was synced, with checksums of the content
//
// An attempt reads the tree back, and resumes at the last checkpoint up to which it is intact. All that came later is
// written again, whatever a power cut has made of it.

// A checkpoint syncs the file system. Between these bounds, checkpoints take a tenth of the time.
const (
	minInterval = 2 * time.Second
	maxInterval = 10 * time.Second
)

// attempt fills a directory. Only one at a time may use the directory.
type attempt struct {
	dir    string
	at     checkpoint // what is written, but perhaps not synced
	saveAt time.Time
	// diskFailed means that the tree cannot be trusted. The kernel reports a lost write only to one sync.
	diskFailed bool

	sync func(dir string) error
	now  func() time.Time
}

func dataIn(dir string) string { return filepath.Join(dir, "data") }

// begin continues the restore of a source in a directory, and discards that of any other.
func begin(ctx context.Context, dir string, source []byte) (*attempt, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	at, found, err := rewind(ctx, dir, source)
	if err != nil {
		return nil, err
	}
	a := &attempt{dir: dir, at: at, saveAt: time.Now().Add(minInterval), sync: volumes.Sync, now: time.Now}
	if found {
		return a, nil
	}
	if err := os.RemoveAll(dataIn(dir)); err != nil {
		return nil, err
	}
	return a, volumes.MakeDataDir(dataIn(dir))
}

func (a *attempt) saveIfDue() error {
	began := a.now()
	if began.Before(a.saveAt) {
		return nil
	}
	err := a.save()
	ended := a.now()
	a.saveAt = ended.Add(min(max(10*ended.Sub(began), minInterval), maxInterval))
	return err
}

func (a *attempt) save() error {
	err := a.sync(a.dir)
	if err == nil {
		err = a.at.appendTo(a.dir)
	}
	a.at.Pieces = nil
	return a.onDisk(err)
}

// onDisk notes the result of a write.
func (a *attempt) onDisk(err error) error {
	a.diskFailed = a.diskFailed || err != nil
	return err
}

// end concludes an attempt. After an error it keeps the data if another attempt can use it, and the disk can spare it.
func (a *attempt) end(err error) error {
	isFull := errors.Is(err, unix.ENOSPC) || errors.Is(err, host.ErrNoSpace)
	mayKeep := !isFull && !errors.Is(err, encryption.ErrDamaged)
	if mayKeep && !a.diskFailed {
		err = errors.Join(err, a.save())
	}
	switch {
	case !mayKeep || a.diskFailed:
		return errors.Join(err, unfinished.Remove(a.dir))
	case err != nil:
		return err
	}
	return os.Remove(filepath.Join(a.dir, unfinished.CheckpointsFile))
}
