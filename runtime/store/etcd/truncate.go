package etcd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"

	"warren.io/warren/runtime/store/boltfile"
)

// truncateDatabase removes the unused end of the database file. The file grows in steps of 16 MB, and etcd reads all of it into memory: on
// a small machine, zeros would take most of the memory. It returns ErrCorrupt if the file is not readable as a database or has lost its
// end, since etcd would end the process. It returns the size of the pages.
func (d *dataDir) truncateDatabase() (used int64, err error) {
	path := databasePath(d.DataDir)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) && d.isNew() {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err := d.checkDatabase(path); err != nil {
		return 0, err
	}
	used, err = usedBytes(path)
	switch {
	case errors.Is(err, bolterrors.ErrTimeout) || errors.Is(err, os.ErrPermission):
		return 0, fmt.Errorf("open %s: %w", path, err)
	case err != nil:
		return 0, fmt.Errorf("%w: %s: %w", ErrCorrupt, path, err)
	case used > info.Size():
		return 0, fmt.Errorf("%w: %s: it ends after %d of %d bytes", ErrCorrupt, path, info.Size(), used)
	case d.loan != nil: // the end has the room for the next commits
		return used, nil
	}
	return used, os.Truncate(path, used)
}

// checkDatabase makes sure that etcd can read the database. If the disk has lost part of the last commit, the WAL still has it.
func (d *dataDir) checkDatabase(path string) error {
	damage := boltfile.Check(path)
	if !errors.Is(damage, boltfile.ErrDamaged) {
		return damage
	}
	if err := revertLastCommit(d.DataDir); err != nil {
		return fmt.Errorf("%w: %s: %w; %w", ErrCorrupt, path, damage, err)
	}
	d.Log.Info("The disk has lost the end of the database; reading it from the log again", "cause", damage.Error())
	return nil
}

// revertLastCommit undoes the last commit to the database of a member if the WAL has everything since the previous one. etcd reads the WAL
// from its last snapshot on. After a defragmentation there is no previous commit.
func revertLastCommit(dir string) error {
	return boltfile.Revert(databasePath(dir), "meta", func(about map[string][]byte) bool {
		has := about["consistent_index"]
		snaps, err := wal.ValidSnapshotEntries(zap.NewNop(), walDir(dir))
		return err == nil && len(snaps) > 0 && len(has) == 8 && binary.BigEndian.Uint64(has) >= snaps[len(snaps)-1].GetIndex()
	})
}

// usedBytes returns the end of the last page that was ever used: no page of either the newest or the previous state of the file is behind
// it.
func usedBytes(path string) (n int64, err error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, Timeout: time.Second, PreLoadFreelist: false})
	if err != nil {
		return 0, err
	}
	defer db.Close()
	err = db.View(func(tx *bolt.Tx) error {
		n = tx.Size()
		return nil
	})
	return n, err
}
