//go:build linux

package mirror

import "golang.org/x/sys/unix"

// RemoveAt removes a name in an open directory, with all that is below it. It is no error if it does not exist.
func RemoveAt(dir int, name string) error { return remove(dir, name) }

// SetAttributesAt gives a name in an open directory the owner, mode and times of want, and these extended attributes.
func SetAttributesAt(dir int, name string, want *unix.Stat_t, xattrs map[string][]byte) error {
	var is unix.Stat_t
	if err := unix.Fstatat(dir, name, &is, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if is.Mode&unix.S_IFMT != want.Mode&unix.S_IFMT { // chmod would follow a link
		return errReplaced
	}
	e := &Entry{Stat: *want, remote: &remoteInfo{xattrs: xattrs}}
	return attributes(e, &is, xattrFile{}, dir, name, xattrPath(dir, name))
}

// NextData returns the start and end of the first data from an offset on. Both are the file's size if there is none.
func NextData(fd int, at, size int64) (start, end int64) { return nextSegment(fd, at, size) }

// AwaitWrites returns when the write calls that are under way on a file have ended.
// A write sets the file's times first, so whoever reads the file in between never learns of the rest.
func AwaitWrites(fd int) {
	// No such attribute can exist, but the kernel takes the lock that writers hold before it finds that out.
	_ = unix.Fremovexattr(fd, "warren.none")
}
