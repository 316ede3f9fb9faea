package images

import (
	"context"
	"fmt"
	"math/bits"
	"syscall"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/shortage"
	"warren.io/warren/runtime/host/volumes"
)

// This file keeps images from taking the disk from tasks. An image reaches the disk in two ways, as blobs and as
// unpacked layers, and both stop where the share of tasks begins.

// diskSize is what something takes of a disk.
type diskSize struct {
	Bytes  int64 `json:"bytes,omitempty"`
	Inodes int64 `json:"inodes,omitempty"`
}

// Plus returns the sum of two sizes.
func (s diskSize) Plus(t diskSize) diskSize { return diskSize{s.Bytes + t.Bytes, s.Inodes + t.Inodes} }

// imageDisk is the file system that has the images. One that cannot be measured has room for everything.
type imageDisk struct{ Dir string }

type restoringKey struct{}

// withRestoring returns a context that says whether its writes only bring back what a crash has damaged. Those may take the
// share of tasks: the image has had its room, and a service that ran would stay down without it.
func withRestoring(ctx context.Context, is bool) context.Context {
	return context.WithValue(ctx, restoringKey{}, is)
}

// isRestoring returns what Restoring has put into a context.
func isRestoring(ctx context.Context) bool {
	is, _ := ctx.Value(restoringKey{}).(bool)
	return is
}

// For returns the disk as it limits the writes of a context.
func (d imageDisk) For(ctx context.Context) imageDisk {
	if isRestoring(ctx) {
		return imageDisk{}
	}
	return d
}

// Check returns an *Error unless so much more fits beside the share of tasks.
func (d imageDisk) Check(need diskSize) error {
	if lack := d.lack(need); lack != nil {
		return lack
	}
	return nil
}

// Claim is like Check, but first takes back what the automatic pool holds in advance, if that helps.
func (d imageDisk) Claim(need diskSize) error {
	lack := d.lack(need)
	if lack == nil {
		return nil
	}
	if missing := lack.Missing().Bytes; missing > 0 && volumes.ReleaseIdlePoolRoom(d.Dir, missing) {
		return d.Check(need)
	}
	return lack
}

func (d imageDisk) lack(need diskSize) *RoomError {
	space, inodes := gauge.Storage(d.Dir)
	e := &RoomError{Need: need, disk: d, free: diskSize{space.Free, inodes.Free}, kept: diskSize{
		shortage.ShareOfTasks(v1.SharedDisk, space.Size), shortage.ShareOfTasks(v1.SharedInodes, inodes.Size),
	}}
	if inodes.Size == 0 { // Btrfs has no fixed number
		e.Need.Inodes = 0
	}
	if space.Size == 0 || e.Missing() == (diskSize{}) {
		return nil
	}
	return e
}

// RoomError says that an image does not fit.
type RoomError struct {
	Need       diskSize
	disk       imageDisk
	free, kept diskSize
}

// Missing returns how much more has to be free.
func (e *RoomError) Missing() diskSize {
	total := e.Need.Plus(e.kept)
	return diskSize{max(total.Bytes-e.free.Bytes, 0), max(total.Inodes-e.free.Inodes, 0)}
}

// AfterCleanup returns the error as it reads once the partial data is deleted, which the image needs again.
func (e *RoomError) AfterCleanup() *RoomError {
	space, inodes := gauge.Storage(e.disk.Dir)
	freed := diskSize{max(space.Free-e.free.Bytes, 0), max(inodes.Free-e.free.Inodes, 0)}
	return &RoomError{Need: e.Need.Plus(freed), disk: e.disk, free: e.free.Plus(freed), kept: e.kept}
}

// Total returns how many bytes have to be free, in whole mebibytes.
func (e *RoomError) Total() int64 {
	return (max(mebibytes(e.Need.Bytes), 1) + mebibytes(e.kept.Bytes)) * mebibyte
}

const (
	mebibyte = 1 << 20
	noRoom   = "no space left on device for the image: "
)

// Error implements error.
func (e *RoomError) Error() string {
	if e.Missing().Bytes == 0 {
		return fmt.Sprintf(noRoom+"it needs at least %d inodes and has to leave %d for tasks, but about %d are free at %s",
			max(e.Need.Inodes, 1), e.kept.Inodes, roughly(e.free.Inodes), e.disk.Dir)
	}
	return fmt.Sprintf(noRoom+"it needs at least %d MiB and has to leave %d MiB for tasks, but about %d MiB are free at %s",
		max(mebibytes(e.Need.Bytes), 1), mebibytes(e.kept.Bytes), roughly(e.free.Bytes/mebibyte), e.disk.Dir)
}

// Unwrap makes it the error of a full disk.
func (*RoomError) Unwrap() error { return syscall.ENOSPC }

func mebibytes(bytes int64) int64 { return (bytes + mebibyte - 1) / mebibyte }

// roughly rounds down by up to a sixteenth. The text goes into a status, which should not change with each try.
func roughly(n int64) int64 {
	shift := max(bits.Len64(uint64(n))-5, 0)
	return n >> shift << shift
}
