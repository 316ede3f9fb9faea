package blocks

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// vanished returns a path of the base that is gone although nobody has removed it, or "".
// A program cannot remove a name without changing the ctime of its directory, but e2fsck and xfs_repair do.
func (c *capture) vanished() string {
	if c.fsType != unix.EXT4_SUPER_MAGIC && c.fsType != unix.XFS_SUPER_MAGIC {
		return ""
	}
	now := c.index.cursor()
	for _, old := range c.Base.Entries {
		if now.find(old.Path) == nil && c.hasLeftNoTrace(old) {
			return old.Path
		}
	}
	return ""
}

func (c *capture) hasLeftNoTrace(gone *Entry) bool {
	parent := gone.Path[:max(0, strings.LastIndexByte(gone.Path, '/'))]
	was, is := c.Base.Find(parent), c.index.Find(parent)
	if was == nil || is == nil {
		return false
	}
	if was.Stamp.Version == 0 || was.Mtime != is.Mtime {
		return false
	}
	// The walk may have seen the directory just before the removal.
	var dir unix.Stat_t
	if unix.Lstat(filepath.Join(c.Dir, parent), &dir) != nil || dir.Ino != was.Stamp.Inode {
		return false
	}
	if stampOf(&dir) == was.Stamp {
		return true
	}
	// After a reboot, the earlier ctime is known only where it was the mtime.
	return Time{dir.Ctim.Sec, dir.Ctim.Nsec} == was.Mtime && !c.mayBeUndone(gone, was)
}

// mayBeUndone reports whether a power cut may have taken back the creation or the renaming of an entry.
// That does not show in its directory if the change before it fell into the same tick of the clock.
func (c *capture) mayBeUndone(gone, dir *Entry) bool {
	isOlder := time.Unix(gone.Mtime.Sec, gone.Mtime.Nsec).Before(time.Unix(dir.Mtime.Sec, dir.Mtime.Nsec))
	isSameFile := func(e *Entry) bool { return e.Stamp.Inode == gone.Stamp.Inode }
	return gone.Link != "" || !isOlder || slices.ContainsFunc(c.index.Entries, isSameFile)
}
