package xfsimage

import (
	"compress/gzip"
	_ "embed" // for the templates
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
)

//go:generate go run warren.io/warren/hack/gen/pooltemplates

// A template is an empty XFS with two allocation groups: its blocks that are not zero, each preceded by its offset.
// There are several because XFS grows by adding groups of the size that it was made with.
var (
	//go:embed small.xfs.gz
	smallTemplate string
	//go:embed medium.xfs.gz
	mediumTemplate string
	//go:embed large.xfs.gz
	largeTemplate string
	//go:embed huge.xfs.gz
	hugeTemplate string
)

const (
	mediumSize = 2 << 30
	largeSize  = 8 << 30
	hugeSize   = 128 << 30
	blockSize  = 4096

	ioctlGeometry = 0x8100587e // XFS_IOC_FSGEOMETRY
	ioctlGrow     = 0x4010586e // XFS_IOC_FSGROWFSDATA
	ioctlSetLabel = 0x41009432 // FS_IOC_SETFSLABEL
)

// geometry is struct xfs_fsop_geom.
type geometry struct {
	_            [2]uint32
	groupBlocks  uint32
	_            [4]uint32
	inodePercent uint32
	blocks       uint64
	_            [216]byte
}

// growRequest is struct xfs_growfs_data.
type growRequest struct {
	blocks       uint64
	inodePercent uint32
	_            uint32
}

// format writes the largest template that fits into an image of zeros.
func format(image *os.File, size meta.Bytes) error {
	template := smallTemplate
	switch {
	case size >= hugeSize:
		template = hugeTemplate
	case size >= largeSize:
		template = largeTemplate
	case size >= mediumSize:
		template = mediumTemplate
	}
	records, err := gzip.NewReader(strings.NewReader(template))
	if err != nil {
		return err
	}
	for record := make([]byte, 8+blockSize); ; {
		if _, err := io.ReadFull(records, record); errors.Is(err, io.EOF) {
			return image.Sync()
		} else if err != nil {
			return err
		}
		if _, err := image.WriteAt(record[8:], int64(binary.BigEndian.Uint64(record))); err != nil {
			return err
		}
	}
}

// mountXFS mounts a device with the restrictions of the disk that has the mount point.
func mountXFS(device, dir string, quotas bool) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return err
	}
	flags := uintptr(disk.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME)
	// All pools have the UUID of their template.
	var err error
	if quotas {
		err = unix.Mount(device, dir, "xfs", flags, "nouuid,prjquota")
	}
	if !quotas || errors.Is(err, unix.EINVAL) { // as from a kernel without XFS_QUOTA
		err = unix.Mount(device, dir, "xfs", flags, "nouuid")
	}
	if err != nil {
		return fmt.Errorf("%w; journalctl -k has the cause", err)
	}
	return nil
}

// groupSize returns the size of the allocation groups, or GroupSize if the image is not mounted.
func (m Image) groupSize() meta.Bytes {
	root, err := os.Open(m.MountPoint())
	if err != nil {
		return GroupSize
	}
	defer root.Close()
	var now geometry
	if ioctl(root, ioctlGeometry, unsafe.Pointer(&now)) != nil {
		return GroupSize
	}
	return meta.Bytes(now.groupBlocks) * blockSize
}

// growXFS extends a mounted file system and its loop device to the size of the image, if they are smaller.
func growXFS(dir, image string, size meta.Bytes) error {
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var now geometry
	if err := ioctl(root, ioctlGeometry, unsafe.Pointer(&now)); err != nil {
		return err
	}
	want := growRequest{blocks: uint64(size / blockSize), inodePercent: now.inodePercent}
	if want.blocks > now.blocks {
		if err := resizeLoop(image); err != nil {
			return err
		}
		if err := ioctl(root, ioctlGrow, unsafe.Pointer(&want)); err != nil {
			return err
		}
		now.blocks = want.blocks
	}
	return writeSuperblock(root, image, &now)
}

// writeSuperblock puts a new size on disk. Before Linux 6.12, XFS cannot replay a log that uses space of which only the
// log knows. A sync leaves the superblock in the log, but setting the label does not.
func writeSuperblock(root *os.File, image string, now *geometry) error {
	file, err := os.Open(image)
	if err != nil {
		return err
	}
	defer file.Close()
	var onDisk struct{ _, Blocks uint64 }
	if err := binary.Read(file, binary.BigEndian, &onDisk); err != nil || onDisk.Blocks >= now.blocks {
		return err
	}
	group := uint64(now.groupBlocks)
	if onDisk.Blocks%group != 0 || now.blocks%group != 0 {
		return unix.Syncfs(int(root.Fd())) // beside a newer superblock, the log's images of a shorter group count as corrupt
	}
	var label [256]byte
	copy(label[:], "warren")
	if err := ioctl(root, ioctlSetLabel, unsafe.Pointer(&label)); err != nil {
		return err
	}
	return file.Sync()
}

func ioctl(f *os.File, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}
