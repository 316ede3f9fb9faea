package xfsimage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/reflink"
	"warren.io/warren/runtime/internal/osfile"
)

// XFS cannot shrink. So a file in it, the balloon, takes the blocks that are not needed. XFS neither reads nor writes
// those, and they can be holes in the image.

// slack is more than file systems add to a file for their own records.
const slack = GroupSize / 2

func (m Image) balloon() string { return filepath.Join(m.MountPoint(), "balloon") }

// Usable returns the size of a mounted image without what it has given back to the disk.
func (m Image) Usable() meta.Bytes {
	given, _ := measure(m.balloon())
	return m.Size() - given
}

// Resize is like Grow, but can also give free space back to the disk. An image that has done so must not use Grow.
// Beyond its size, the image grows by whole groups.
func (m Image) Resize(usable meta.Bytes) error {
	if !m.IsMounted() {
		return errors.New("the volume pool is not mounted")
	}
	unused := max(m.Size()-usable, 0)
	if unused > 0 || osfile.Exists(m.balloon()) {
		if err := m.setBalloon(unused); err != nil {
			return fmt.Errorf("cannot resize the volume pool to %s: %w", usable, err)
		}
	}
	if unused > 0 {
		return nil
	}
	if group := m.groupSize(); usable > m.Size() {
		usable = (usable + group - 1) / group * group
	}
	return m.Grow(usable)
}

// setBalloon orders its steps so that the image never has a hole outside the balloon, also after a power cut.
func (m Image) setBalloon(size meta.Bytes) error {
	was, taken := measure(m.balloon())
	length, allocated := measure(m.File())
	surplus := allocated - (length - was)
	isIntact := taken < was+slack && 0 <= surplus && surplus < slack
	if isIntact && was == size {
		return nil
	}
	if err := m.CheckRoom(length - size - allocated); err != nil {
		return err
	}
	balloon, err := m.inflate(int64(was), int64(size))
	if err != nil {
		return err
	}
	defer balloon.Close()
	// Each call on the image holds up the pool, so only a repair goes through all of it.
	start, end := min(was, size), max(was, size)
	if !isIntact {
		start, end = 0, size
	}
	parts, err := reflink.Unwritten(int(balloon.Fd()), int64(start), int64(end))
	switch {
	case err != nil:
	case !isIntact: // the truncation frees what an interrupted growth has left behind the end
		err = errors.Join(os.Truncate(m.File(), int64(length)), m.fallocate(unix.FALLOC_FL_PUNCH_HOLE, parts),
			m.fallocate(0, gaps(parts, int64(length))))
	case size > was:
		err = m.fallocate(unix.FALLOC_FL_PUNCH_HOLE, parts)
	default:
		err = m.fallocate(0, parts)
	}
	if err != nil {
		return err
	}
	return errors.Join(balloon.Truncate(int64(size)), balloon.Sync())
}

// inflate returns the balloon with at least a size, and with its blocks on record.
func (m Image) inflate(was, size int64) (*os.File, error) {
	balloon, err := os.OpenFile(m.balloon(), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	pinned := reflink.Attributes{Flags: reflink.NoDefrag} // xfs_fsr would give the holes to other files
	if err = reflink.SetAttributes(balloon, pinned); err == nil && size > was {
		err = unix.Fallocate(int(balloon.Fd()), 0, was, size-was)
	}
	if err := errors.Join(err, balloon.Sync()); err != nil {
		return nil, errors.Join(err, balloon.Truncate(was), balloon.Close())
	}
	return balloon, nil
}

// gaps returns what sorted parts leave of a length.
func gaps(parts []reflink.Range, length int64) (rest []reflink.Range) {
	var done int64
	for _, part := range append(slices.Clip(parts), reflink.Range{Start: length}) {
		if part.Start > done {
			rest = append(rest, reflink.Range{Start: done, End: part.Start})
		}
		done = part.End
	}
	return rest
}

// fallocate durably allocates or frees parts of the image.
func (m Image) fallocate(mode uint32, parts []reflink.Range) error {
	image, err := os.OpenFile(m.File(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer image.Close()
	for _, part := range parts {
		if err := unix.Fallocate(int(image.Fd()), mode|unix.FALLOC_FL_KEEP_SIZE, part.Start, part.End-part.Start); err != nil {
			return err
		}
	}
	return image.Sync()
}
