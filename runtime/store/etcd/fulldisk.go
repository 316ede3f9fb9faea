package etcd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"

	"warren.io/warren/runtime/host/machine/reserve"
)

// The only member goes on committing on a disk without a free block, since its WAL and its database have their next
// blocks already. When etcd does need a new one, it fails, and the next start gets it from the reserve.

const (
	// databaseRoom is allocated beyond the last page of the database.
	databaseRoom = 4 << 20
	// logRoom is what a start borrows for the WAL, and startRoom for all else that etcd writes then.
	logRoom, startRoom = 2 << 20, 1 << 20

	// firstSegment is where etcd allocates its next WAL segment after a start. It ignores other files with that suffix.
	firstSegment, keptSegment = "0.tmp", "kept.tmp"
)

// worksOnFullDisk reports whether this member can start and commit without free space.
func (c *Config) worksOnFullDisk() bool {
	return c.Reserve != nil && c.SoleMember && Exists(c.DataDir) && reserve.WritesInPlace(c.DataDir)
}

// borrowForStart returns a loan if the disk is full, and this member can work on such a disk.
func (c *Config) borrowForStart() *reserve.Loan {
	if !c.worksOnFullDisk() {
		return nil
	}
	return c.Reserve.Borrow(reserve.Store, minStartFree)
}

// keepRoom allocates the blocks that the next commits will need. size is that of the pages of the database.
func (d *dataDir) keepRoom(size int64) {
	if d.Reserve == nil || d.checkFree(d.MinFree) != nil {
		return
	}
	reserve.Preallocate(databasePath(d.DataDir), withRoom(size))
	if all := d.segments(); len(all) > 0 { // it lacks some after a start on a full disk
		reserve.Preallocate(all[len(all)-1], wal.SegmentSizeBytes)
	}
}

// withRoom returns what a database should have. It is rounded, so that few commits lead to an allocation.
func withRoom(size int64) int64 { return size&^(1<<20-1) + databaseRoom }

// segments returns the files of the WAL, the oldest first.
func (d *dataDir) segments() []string {
	all, _ := filepath.Glob(filepath.Join(walDir(d.DataDir), "*.wal")) // the pattern is valid
	return all
}

// renameNextSegment gives the segment that etcd has allocated in advance another name, unless one has that already.
// etcd removes it when it stops or fails, and the disk may be full when it starts.
func (c *Config) renameNextSegment(name string) {
	to := filepath.Join(walDir(c.DataDir), name)
	all, _ := filepath.Glob(filepath.Join(walDir(c.DataDir), "*.tmp"))
	if _, err := os.Stat(to); c.Reserve != nil && err != nil && len(all) > 0 {
		_ = os.Rename(all[0], to) // or etcd allocates another
	}
}

// prepareOnFullDisk makes the files such that etcd can open them without a new block, and sets it up to need few.
// It returns what gives the WAL its room afterwards.
func (d *dataDir) prepareOnFullDisk(settings *config.ServerConfig, databaseSize int64) (opened func()) {
	// Each snapshot needs a block, and each segment that etcd removes is lost to the writer. So both wait for a start.
	settings.SnapshotCount, settings.MaxWALFiles = 5*settings.SnapshotCount, 2*settings.MaxWALFiles
	all := d.segments()
	d.snapshotAtStart = d.removeObsoleteSegments(all) || d.snapshotAtStart
	tail := all[len(all)-1]
	end, err := trimSegment(tail)
	if err != nil { // etcd will say what is wrong
		return func() {}
	}
	d.loan.Renew()
	database, size := databasePath(d.DataDir), withRoom(databaseSize)
	for hasDataBefore(database, size) { // a commit has failed there, and is about to be repeated
		size += databaseRoom
	}
	d.loan.Preallocate(database, size)
	if end >= wal.SegmentSizeBytes { // etcd is about to begin the next segment, and to allocate the one after it
		next := filepath.Join(walDir(d.DataDir), firstSegment)
		if f, err := os.OpenFile(next, os.O_CREATE|os.O_WRONLY, 0o600); err == nil && f.Close() == nil {
			d.loan.Preallocate(next, wal.SegmentSizeBytes)
		}
		d.loan.Free(wal.SegmentSizeBytes + startRoom)
		return func() {
			d.loan.Renew()
			d.loan.Free(wal.SegmentSizeBytes + startRoom)
		}
	}
	return func() {
		d.loan.Renew()
		d.loan.Preallocate(tail, end+logRoom)
		reserve.Preallocate(tail, wal.SegmentSizeBytes)
		d.loan.Free(startRoom)
	}
}

// hasDataBefore reports whether the last pages before an offset of a file have ever been written.
func hasDataBefore(path string, offset int64) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	pages := make([]byte, 64<<10)
	n, _ := f.ReadAt(pages, offset-int64(len(pages))) // the file may be shorter
	return len(bytes.TrimRight(pages[:n], "\x00")) > 0
}

// trimSegment ends a file of the WAL after its last complete record, and returns its length. etcd would release the
// rest and fail unless it gets all of it back, and would copy the file if a full disk has cut off a record.
func trimSegment(path string) (end int64, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	end, err = readRecords(f)
	if end == 0 || !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, err
	}
	return end, errors.Join(f.Truncate(end), f.Sync())
}

// removeObsoleteSegments does as etcd would: it removes the segments before that of the last snapshot, but leaves two.
// It reports whether a new snapshot would make more of them obsolete.
func (d *dataDir) removeObsoleteSegments(all []string) (needsSnapshot bool) {
	snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), walDir(d.DataDir))
	if err != nil || len(snapshots) == 0 {
		return false
	}
	beginsBeforeSnapshot := func(segment string) bool {
		var sequence, index uint64
		_, err := fmt.Sscanf(filepath.Base(segment), "%016x-%016x.wal", &sequence, &index)
		return err == nil && index <= snapshots[len(snapshots)-1].GetIndex()
	}
	for len(all) > 2 && beginsBeforeSnapshot(all[1]) && os.Remove(all[0]) == nil {
		all = all[1:]
	}
	return !beginsBeforeSnapshot(all[len(all)-1])
}
