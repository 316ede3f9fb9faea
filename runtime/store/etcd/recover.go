package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.uber.org/zap"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/boltfile"
	"warren.io/warren/runtime/store/etcdstore"
)

// ReadOffline reads everything in the files of a member that does not run. That includes entries that are only in its WAL, although without
// the others nobody knows which of them were acknowledged. It works on a copy in scratch, which it removes before and after.
func ReadOffline(ctx context.Context, config Config, scratch string) (all []meta.Object, rev store.Revision, err error) {
	if !Exists(config.DataDir) {
		return nil, 0, fmt.Errorf("read the store in %s: it does not exist", config.DataDir)
	}
	if err := os.RemoveAll(scratch); err != nil { // from a call that was killed
		return nil, 0, fmt.Errorf("read the store in %s: %w", config.DataDir, err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if err := os.CopyFS(scratch, os.DirFS(config.DataDir)); err != nil {
		return nil, 0, fmt.Errorf("read the store in %s: %w", config.DataDir, diskError(err))
	}
	_ = os.Remove(filepath.Join(scratch, damagedMark)) // whatever is left may be all there is
	db := databasePath(scratch)
	if err := boltfile.Check(db); errors.Is(err, boltfile.ErrDamaged) && revertLastCommit(scratch) != nil {
		if _, err := boltfile.Rebuild(db); err != nil {
			return nil, 0, fmt.Errorf("read the store in %s: %w", config.DataDir, err)
		}
	}
	from, end, err := commitWholeLog(walDir(scratch))
	if err == nil {
		err = alignIndex(scratch, from, end)
	}
	if err != nil && rebuildFromDatabase(ctx, config, scratch) != nil { // loses what is only in the WAL: usually a second
		return nil, 0, fmt.Errorf("read the log in %s: %w", config.DataDir, err)
	}
	config.DataDir, config.Peer = scratch, PeerConfig{}
	srv, err := newServer(config)
	if err == nil {
		err = srv.dir.open(nil)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read the store in %s: %w", scratch, err)
	}
	defer func() { err = errors.Join(err, srv.Close()) }()
	start := startup{instance: srv.instance, dir: srv.dir}
	if err := start.runAlone(ctx); err != nil {
		return nil, 0, fmt.Errorf("read the store in %s: %w", scratch, err)
	}
	return srv.store.List(ctx)
}

// commitWholeLog marks all entries of a WAL as committed. A follower learns later than it writes that an entry is committed, so the last
// ones may have been acknowledged, and etcd would ignore them. It returns the index from which the WAL is read, and the last one.
func commitWholeLog(dir string) (start, end uint64, err error) {
	log := zap.NewNop()
	snaps, err := wal.ValidSnapshotEntries(log, dir)
	if err != nil {
		return 0, 0, err
	}
	from := &walpb.Snapshot{}
	if len(snaps) > 0 {
		from = snaps[len(snaps)-1]
	}
	w, err := wal.Open(log, dir, from)
	if err != nil {
		return 0, 0, err
	}
	about, state, entries, err := w.ReadAll()
	if errors.Is(err, io.ErrUnexpectedEOF) && w.Close() == nil && wal.Repair(log, dir) { // cut off within an entry
		return commitWholeLog(dir)
	}
	if err == nil && len(about) == 0 {
		err = errors.New("its beginning is missing")
	}
	end = from.GetIndex()
	if err == nil && len(entries) > 0 {
		end = entries[len(entries)-1].GetIndex()
		state.Commit = &end
		err = w.Save(state, nil)
	}
	return from.GetIndex(), end, errors.Join(err, w.Sync(), w.Close())
}

// runAlone starts etcd as the only member, whoever the others were.
func (st *startup) runAlone(ctx context.Context) error {
	settings, err := st.serverConfig()
	if err != nil {
		return err
	}
	settings.ForceNewCluster = true
	if err := st.boot(settings); err != nil {
		return err
	}
	select {
	case <-st.server.ReadyNotify():
	case <-st.ended.Done():
		return st.err()
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(startTimeout):
		return errors.New("it fails to start")
	}
	st.openStore(etcdstore.Options{})
	return st.checkVersion(ctx)
}
