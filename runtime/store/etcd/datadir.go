package etcd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"go.etcd.io/etcd/server/v3/storage/backend"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

const (
	// minStartFree is the space that a start needs: it writes little, but may allocate the next WAL segment.
	minStartFree = 12 << 20
	// minNewFree is the space that a new directory needs: two WAL segments and a database.
	minNewFree = 40 << 20
	// minInodes are needed for segments, snapshots and temporary files.
	minInodes = 16
	// firstStart marks a directory in which etcd has not finished its first start.
	firstStart = "first-start"
	// damagedMark marks a directory that has lost what its member had acknowledged.
	damagedMark = "damaged"
)

// lostTailMessage is how etcd's message begins when the leader knows that this member had more entries: the disk has lost the end of the
// WAL, as cheap SD cards do in a power cut, or an old copy of it was restored.
const lostTailMessage = "tocommit("

// markDamaged keeps this member from taking part again. It would vote as if it had never acknowledged what it has lost.
func markDamaged(dir string) error {
	return durable.Write(filepath.Join(dir, damagedMark), []byte("the end of the log is lost\n"))
}

// brokenDirs are the directories whose files an ended member still has open.
var brokenDirs sync.Map

// dataDir is the directory of one member, and the space in its file system.
type dataDir struct {
	*Config
	lock    *os.File
	isAlone func() bool // whether the running member is the only voter
}

// open makes and locks the directory, and finds what is wrong with it before etcd does. For a join, there must be no member in it; its
// first start begins later, when the others have answered.
func (d *dataDir) open(j *JoinInfo) error {
	dir := d.DataDir
	if _, ok := brokenDirs.Load(dir); ok {
		return ErrBroken
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return diskError(err)
	}
	if err := os.Chmod(dir, 0o700); err != nil { // it may have existed before, and will contain secrets
		return diskError(err)
	}
	if err := d.ensureStartRoom(); err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return diskError(err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		lock.Close()
		return errors.New("another process is using this directory")
	}
	if err = checkWritable(dir); d.loan != nil && errors.Is(err, unix.ENOSPC) {
		err = nil
	}
	_, marked := os.Stat(filepath.Join(dir, damagedMark))
	switch {
	case err != nil:
	case marked == nil:
		err = fmt.Errorf("%w: it has lost the end of its log", ErrCorrupt)
	case j == nil:
		err = d.markFirstStart(nil)
	case Exists(dir):
		err = errors.New("the directory already has a member")
	}
	if err != nil {
		lock.Close()
		return diskError(err)
	}
	d.lock = lock
	return nil
}

// isNew reports whether etcd has never run here.
func (d *dataDir) isNew() bool {
	_, err := os.Stat(filepath.Join(d.DataDir, "member"))
	return errors.Is(err, os.ErrNotExist)
}

// markFirstStart marks the first start of a directory as unfinished, and removes what an unfinished one has left: etcd cannot continue
// after a kill between writing the WAL and writing who the members are. No commit was acknowledged by then. A member that was joining must
// not start a cluster of its own.
func (d *dataDir) markFirstStart(j *JoinInfo) error {
	path, mark := filepath.Join(d.DataDir, firstStart), "the first start is not finished\n"
	if j != nil {
		mark = joiningPrefix + strconv.FormatUint(j.ID, 10)
	}
	if old, err := os.ReadFile(path); err == nil {
		switch {
		case j == nil && strings.HasPrefix(string(old), joiningPrefix):
			return fmt.Errorf("it has not finished joining the other managers: %w", ErrJoinExpired)
		case string(old) == mark && j != nil && !d.isNew(): // the others expect this member to have what it has acknowledged
			return ErrJoinExpired
		}
		d.Log.Info("The first start did not finish; starting over")
		if err := os.RemoveAll(filepath.Join(d.DataDir, "member")); err != nil {
			return err
		}
	}
	if !d.isNew() {
		return nil
	}
	return durable.Write(path, []byte(mark))
}

// clearFirstStart ends the first start: the database has the members now.
func (d *dataDir) clearFirstStart(db backend.Backend) error {
	mark := filepath.Join(d.DataDir, firstStart)
	if _, err := os.Stat(mark); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	db.ForceCommit()
	if err := os.Remove(mark); err != nil {
		return err
	}
	return durable.SyncDir(d.DataDir)
}

// checkWritable writes a file and removes it. Nothing else tells whether permissions and mount options allow that.
func checkWritable(dir string) error {
	f, err := os.CreateTemp(dir, "probe-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.WriteString("can be written\n")
	return errors.Join(err, f.Close())
}

func diskError(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w: %w", store.ErrDiskFull, err)
	}
	return err
}

// free returns the free bytes and inodes of the file system, or unix.EROFS if the kernel has made it read-only, as it does with a
// failing card. A file system that does not count inodes has enough.
func (d *dataDir) free() (bytes, inodes int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(d.DataDir, &s); err != nil {
		return 0, 0, err
	}
	inodes = int64(s.Ffree)
	if s.Files == 0 {
		inodes = minInodes
	}
	if s.Flags&unix.ST_RDONLY != 0 {
		return 0, inodes, unix.EROFS
	}
	return int64(s.Bavail) * s.Bsize, inodes, nil
}

// ensureStartRoom fails if the disk lacks what a start needs. For that, even the last part of the reserve is released.
func (d *dataDir) ensureStartRoom() error {
	if d.loan != nil {
		return nil
	}
	need := int64(minStartFree)
	if d.isNew() {
		need = minNewFree
	}
	for {
		err := d.ensureFree(need)
		if errors.Is(err, store.ErrNoSpace) && d.worksOnFullDisk() && reserve.HasRoomForRoot(d.DataDir, need) {
			return nil // what is released might only refill the blocks that ext4 keeps for root
		}
		if bytes, _, _ := d.free(); !errors.Is(err, store.ErrNoSpace) || bytes >= need || !d.Reserve.Release() {
			return err
		}
	}
}

// ensureFree is checkFree, but uses the reserve if necessary.
func (d *dataDir) ensureFree(need int64) error {
	for {
		err := d.checkFree(need)
		if bytes, _, _ := d.free(); err == nil || bytes >= need || d.ReleaseReserve == nil || !d.ReleaseReserve() {
			return err
		}
	}
}

// checkFree returns store.ErrDiskFull if fewer bytes are free than needed.
func (d *dataDir) checkFree(need int64) error {
	bytes, inodes, err := d.free()
	switch {
	case err != nil:
		return fmt.Errorf("%w: %s: %w", store.ErrUnavailable, d.DataDir, err)
	case bytes < need:
		return fmt.Errorf("%w: %d MiB are free at %s, %d MiB are needed", store.ErrDiskFull, bytes>>20, d.DataDir, need>>20)
	case inodes < minInodes:
		return fmt.Errorf("%w: no inodes are left at %s", store.ErrDiskFull, d.DataDir)
	}
	return nil
}

// checkCommit refuses commits that must not reach etcd. On a full disk it allows small ones, since people must be able to delete what
// fills the disk, and nodes to report it. One of several voters needs free space for them: it cannot refuse what the others commit.
func (d *dataDir) checkCommit(ops []store.Op) error {
	err := d.checkFree(d.MinFree)
	if errors.Is(err, store.ErrNoSpace) && d.AllowOnLowSpace != nil && d.AllowOnLowSpace(ops) {
		if d.Reserve != nil && d.isAlone() && reserve.WritesInPlace(d.DataDir) {
			return nil
		}
		if bytes, _, _ := d.free(); bytes >= d.MinFree/2 {
			return nil // even without inodes: the files that it grows exist
		}
		return d.ensureFree(d.MinFree / 2)
	}
	return err
}
