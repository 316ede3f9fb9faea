package etcd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"

	"warren.io/warren/runtime/store/boltfile"
)

// rebuildFromDatabase replaces a member that has lost its WAL by a new one with the contents of its database, which is at most
// BackendBatchInterval behind the WAL.
func rebuildFromDatabase(ctx context.Context, config Config, dir string) error {
	config.DataDir, config.Peer, config.SoleMember = dir+".new", PeerConfig{}, true
	if err := os.RemoveAll(config.DataDir); err != nil {
		return err
	}
	defer os.RemoveAll(config.DataDir)
	srv, err := Start(ctx, config)
	if err == nil {
		err = srv.Close()
	}
	if err == nil {
		err = copyKeys(databasePath(dir), databasePath(config.DataDir))
	}
	if err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(filepath.Join(dir, "member")), os.Rename(filepath.Join(config.DataDir, "member"), filepath.Join(dir, "member")))
}

func databasePath(dir string) string { return filepath.Join(dir, "member", "snap", "db") }

// copyKeys copies all versions of all keys, and the compacted revisions, between databases that nobody has open.
func copyKeys(from, to string) error {
	old, err := bolt.Open(from, 0o600, &bolt.Options{Timeout: time.Second, ReadOnly: true})
	if err != nil {
		return err
	}
	defer old.Close()
	fresh, err := bolt.Open(to, 0o600, &bolt.Options{Timeout: time.Second})
	if err != nil {
		return err
	}
	err = old.View(func(had *bolt.Tx) error {
		return fresh.Update(func(tx *bolt.Tx) error {
			had, about := had.Bucket([]byte("key")), had.Bucket([]byte("meta"))
			if had == nil || about == nil {
				return errors.New("the database has no keys")
			}
			for _, name := range []string{"scheduledCompactRev", "finishedCompactRev"} {
				if at := about.Get([]byte(name)); at != nil {
					if err := tx.Bucket([]byte("meta")).Put([]byte(name), at); err != nil {
						return err
					}
				}
			}
			return had.ForEach(tx.Bucket([]byte("key")).Put)
		})
	})
	return errors.Join(err, fresh.Close())
}

// logGapMark marks a member whose WAL has lost what its database had. Later commits would have another meaning without that.
const logGapMark = "log.gap"

// rebuildFromLog replaces a lost database by an empty one if the WAL has everything: until the first snapshot, which comes after some
// thousand commits. A restored store, whose objects are in no WAL, begins with a snapshot.
func rebuildFromLog(dir string) error {
	path := databasePath(dir)
	if err := boltfile.Check(path); !errors.Is(err, boltfile.ErrDamaged) && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, errNotDamaged)
	}
	marks, err := wal.ValidSnapshotEntries(zap.NewNop(), walDir(dir))
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(filepath.Dir(path), "*.snap"))
	if _, gap := os.Stat(filepath.Join(dir, logGapMark)); err != nil || gap == nil || len(files) > 0 || len(marks) != 1 || marks[0].GetIndex() > 0 {
		return errors.Join(err, errors.New("the log is missing commits"))
	}
	fresh, err := bolt.Open(path+".new", 0o600, &bolt.Options{Timeout: time.Second})
	if err != nil {
		return err
	}
	if err := fresh.Close(); err != nil {
		return err
	}
	return boltfile.Replace(path, path+".new")
}
