package xfsimage

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"warren.io/warren/runtime/store/durable"
)

// xfs_repair drops the files that it cannot read, and leaves a file system that looks healthy. But the kernel stamps
// each header of an allocation group with its position in the log, and xfs_repair writes them all without one.

// Offsets in the first sectors of an allocation group: the superblock, the AGF and the AGI.
const (
	groupBlocksAt = 84
	spaceStampAt  = blockSize + 208
	inodesAt      = 2*blockSize + 16
	freeInodesAt  = 2*blockSize + 28
	inodeStampAt  = 2*blockSize + 320

	// A template has no stamps either.
	templateGroups, templateInodes = 2, 3
)

// RepairNote returns the path of a file that Mount creates after an xfs_repair. Whoever has acted on it removes it.
func (m Image) RepairNote() string { return filepath.Join(m.Dir, "repaired") }

// WithContent returns the image whose Content is a directory, or the target of that link.
func WithContent(dir string) (Image, bool) {
	dir, _ = filepath.EvalSymlinks(dir)
	top, ok := strings.CutSuffix(dir, Image{Dir: "/"}.Content())
	return Image{Dir: top}, ok && Image{Dir: top}.Size() > 0
}

// wasRepaired reports whether xfs_repair was the last to write the image.
func (m Image) wasRepaired() bool {
	image, err := os.Open(m.File())
	if err != nil {
		return false
	}
	defer image.Close()
	var start int64
	var inodes uint32
	headers, order := make([]byte, 3*blockSize), binary.BigEndian
	for range templateGroups {
		if _, err := image.ReadAt(headers, start); err != nil {
			return false
		}
		if order.Uint64(headers[spaceStampAt:]) != 0 || order.Uint64(headers[inodeStampAt:]) != 0 {
			return false
		}
		inodes += order.Uint32(headers[inodesAt:]) - order.Uint32(headers[freeInodesAt:])
		start += int64(order.Uint32(headers[groupBlocksAt:])) * blockSize
	}
	return inodes > templateInodes
}

// mountNotingRepair leaves the RepairNote before the mount destroys the evidence.
func (m Image) mountNotingRepair(device string, quotas bool) error {
	if !m.wasRepaired() {
		return mountXFS(device, m.MountPoint(), quotas)
	}
	if err := durable.WriteBlocking(m.RepairNote(), nil); err != nil {
		return err
	}
	if err := mountXFS(device, m.MountPoint(), quotas); err != nil {
		return err
	}
	// A new inode gets the first group stamped. If the pool is too full for it, the repair is only noted once more.
	stamp := filepath.Join(m.MountPoint(), "stamp")
	_ = errors.Join(os.WriteFile(stamp, nil, 0o600), os.Remove(stamp))
	return nil
}
