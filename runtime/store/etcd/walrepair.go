package etcd

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"

	"warren.io/warren/runtime/store/durable"
)

// truncatedLogError is the error of a single member whose WAL ends before the state of its database: in a power cut, cheap SD cards lose
// what they said was written. etcd would ignore new commits until the WAL is as long again.
type truncatedLogError struct{ end uint64 }

func (e truncatedLogError) Error() string {
	return fmt.Sprintf("the log ends at %d, before what the database has", e.end)
}

// detectTruncatedLog compares the WAL with what the database had before this member became the leader. It waits until the first entry of
// the new term is committed: before that, the WAL may end where the database does, as after any clean stop. Applying entries since then a
// second time changes nothing.
func (st *startup) detectTruncatedLog(ctx context.Context, id uint64) (end uint64, torn bool) {
	for ctx.Err() == nil && st.err() == nil {
		if s, ok := st.raftStatus(); ok && s.ID == id && s.GetCommit() > st.committedIndex && s.Progress[id].Match > 0 {
			return s.Progress[id].Match - 1, s.Progress[id].Match <= st.appliedIndex
		}
		st.sleep(ctx, time.Millisecond)
	}
	return 0, false
}

// rewindIndex lets the database continue after the end of the WAL. Its contents stay: nobody has more than a single member.
func rewindIndex(dir string, end uint64) error { return alignIndex(dir, 0, end) }

// alignIndex is rewindIndex for a WAL that may begin after the state of the database, which is an error.
func alignIndex(dir string, start, end uint64) error {
	db, err := bolt.Open(databasePath(dir), 0o600, &bolt.Options{Timeout: time.Second})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		about, key := tx.Bucket([]byte("meta")), []byte("consistent_index")
		if about == nil || len(about.Get(key)) != 8 {
			return errors.New("the database does not record its last applied entry")
		}
		switch has := binary.BigEndian.Uint64(about.Get(key)); {
		case has < start:
			return fmt.Errorf("the database ends at %d, but the log begins at %d", has, start)
		case has <= end:
			return nil
		}
		return about.Put(key, binary.BigEndian.AppendUint64(nil, end))
	})
	return errors.Join(err, db.Close())
}

// walDir returns where etcd keeps the WAL of a member.
func walDir(dir string) string { return filepath.Join(dir, "member", "wal") }

// cutOffFile has the last part that was removed from the end of the WAL, for people who miss something.
const cutOffFile = "log.cut-off"

// truncateLog ends a WAL before the first unreadable entry of its last file. etcd does that itself if the rest is zeros, but cards leave
// other things, too.
func truncateLog(dir string) error {
	files, err := filepath.Glob(filepath.Join(walDir(dir), "*.wal"))
	if err != nil || len(files) == 0 {
		return errors.Join(err, errors.New("there is no log"))
	}
	f, err := os.OpenFile(files[len(files)-1], os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	end, err := saveTail(f, dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(end), f.Truncate(size), f.Sync()) // zeros mark the end
}

// saveTail saves everything after the last readable entry of a WAL file, before it is removed. It returns where that begins.
func saveTail(f *os.File, dir string) (end int64, err error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	if end, err = firstUnreadable(f); err != nil {
		return 0, err
	}
	if _, err := f.Seek(end, io.SeekStart); err != nil {
		return 0, err
	}
	rest, err := io.ReadAll(f)
	if err != nil {
		return 0, err
	}
	return end, durable.Write(filepath.Join(dir, cutOffFile), bytes.TrimRight(rest, "\x00"))
}

// removeBrokenLogs removes the copies that etcd leaves of each WAL file whose end it had to remove: 8 MB each, with a warning at every
// start. Their ends are saved.
func (d *dataDir) removeBrokenLogs() {
	copies, err := filepath.Glob(filepath.Join(walDir(d.DataDir), "*.broken"))
	for _, path := range copies {
		err = errors.Join(err, removeBrokenLog(path, d.DataDir))
	}
	if err != nil {
		d.Log.Error(err, "Cannot remove the copies of damaged log files")
	}
}

func removeBrokenLog(path, dir string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := saveTail(f, dir); err != nil && !errors.Is(err, errNotDamaged) {
		return err
	}
	return os.Remove(path)
}

// errNotDamaged is returned for a WAL file that is intact, or not a WAL file at all.
var errNotDamaged = errors.New("the damage is elsewhere")

// firstUnreadable returns where the first unreadable entry begins. It fails if all entries are readable, or none.
func firstUnreadable(f *os.File) (end int64, err error) {
	end, err = readRecords(f)
	if errors.Is(err, io.EOF) || end == 0 {
		return 0, errNotDamaged
	}
	return end, nil
}

// readRecords returns where the readable records of a WAL file end, and why: io.EOF if all are readable.
func readRecords(f *os.File) (end int64, why error) {
	entries, entry := wal.NewDecoder(fileutil.NewFileReader(f)), &walpb.Record{}
	for {
		end = entries.LastOffset()
		switch err := entries.Decode(entry); {
		case err == nil && entry.GetType() == wal.CrcType:
			entries.UpdateCRC(entry.GetCrc())
		case err != nil:
			return end, err
		}
	}
}
