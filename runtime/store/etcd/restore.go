package etcd

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcdstore"
)

// Restore makes the directory of the first member of a new cluster. The store has these objects, with their UIDs and revisions, at a
// revision that must be at least as high as any of theirs; all history before that counts as compacted. Restore refuses an existing
// directory. It returns after the member has started once and returned every object unchanged. A kill leaves a directory that nobody should
// start.
func Restore(ctx context.Context, config Config, all []meta.Object, rev store.Revision) error {
	if Exists(config.DataDir) {
		return fmt.Errorf("restore the store in %s: it already exists", config.DataDir)
	}
	srv, err := Start(ctx, config)
	if err == nil {
		err = srv.Close()
	}
	if err == nil {
		err = writeObjects(databasePath(config.DataDir), all, rev)
	}
	if err == nil {
		err = verifyRestored(ctx, config, all, rev)
	}
	if err != nil {
		return fmt.Errorf("restore the store in %s: %w", config.DataDir, err)
	}
	return nil
}

// writeObjects writes into the database of a member that does not run, in etcd's own format: a bucket with one entry for each version of a
// key, and the compacted revision.
func writeObjects(path string, all []meta.Object, rev store.Revision) error {
	kvs, err := etcdstore.KeyValues(all)
	if err != nil {
		return err
	}
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: time.Second})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		keys, about := tx.Bucket([]byte("key")), tx.Bucket([]byte("meta"))
		if keys == nil || about == nil {
			return errors.New("unknown database format")
		}
		for i, kv := range kvs {
			if kv.ModRevision > rev {
				return fmt.Errorf("%s has revision %d, higher than %d of the store", kv.Key, kv.ModRevision, rev)
			}
			value, err := proto.Marshal(kv)
			if err != nil {
				return err
			}
			if err := keys.Put(revisionKey(kv.ModRevision, int64(i)), value); err != nil {
				return err
			}
		}
		return errors.Join(about.Put([]byte("scheduledCompactRev"), revisionKey(rev, 0)), about.Put([]byte("finishedCompactRev"), revisionKey(rev, 0)))
	})
	return errors.Join(err, db.Close())
}

// revisionKey returns the key of a revision. part distinguishes several writes of one commit.
func revisionKey(rev store.Revision, part int64) []byte {
	out := binary.BigEndian.AppendUint64(nil, uint64(rev))
	return binary.BigEndian.AppendUint64(append(out, '_'), uint64(part))
}

// verifyRestored starts the member and compares its objects with the original ones. It leaves a snapshot: joining members get the WAL if
// it is complete, which has none of the restored objects; with a snapshot they get the database.
func verifyRestored(ctx context.Context, config Config, all []meta.Object, rev store.Revision) (err error) {
	config.snapshotAtStart = true
	srv, err := Start(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, srv.Close()) }()
	have, at, err := srv.Store().List(ctx)
	if err != nil {
		return err
	}
	if at != rev || len(have) != len(all) {
		return fmt.Errorf("it has revision %d and %d objects, not %d and %d", at, len(have), rev, len(all))
	}
	want := map[meta.Key]meta.Object{}
	for _, o := range all {
		want[o.Key()] = o
	}
	for _, o := range have {
		a, errA := meta.Encode(o)
		b, errB := meta.Encode(want[o.Key()])
		if err := errors.Join(errA, errB); err != nil || !bytes.Equal(a, b) {
			return fmt.Errorf("%s has changed: %w", o.Key(), err)
		}
	}
	return srv.awaitSnapshot(ctx)
}

// awaitSnapshot waits until the member has a snapshot.
func (srv *Server) awaitSnapshot(ctx context.Context) error {
	for ctx.Err() == nil && srv.Err() == nil {
		if found, _ := filepath.Glob(filepath.Join(srv.config.DataDir, "member", "snap", "*.snap")); len(found) > 0 {
			return nil
		}
		srv.sleep(ctx, time.Millisecond)
	}
	return fmt.Errorf("finish the log: %w", errors.Join(ctx.Err(), srv.Err()))
}
