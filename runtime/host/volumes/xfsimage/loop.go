package xfsimage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/delay"
)

// LoopControl hands out loop devices. Tests replace it.
var LoopControl = "/dev/loop-control"

var errAttached = errors.New("it is in use by a loop device that warren cannot open; try: losetup --list")

// CheckKernel fails if this machine cannot mount a pool.
func CheckKernel() error {
	const remedy = "install the kernel modules of your distribution"
	if lacksXFS() {
		return errors.New("the kernel lacks the module xfs; " + remedy)
	}
	control, err := os.OpenFile(LoopControl, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("loop devices are not available (%w); %s, or give a container the host's /dev", err, remedy)
	}
	return control.Close()
}

// lacksXFS first looks for the module, since asking the kernel would load it on nodes that never need it.
func lacksXFS() bool {
	var system unix.Utsname
	_ = unix.Uname(&system) // it never fails
	if _, err := os.Stat(filepath.Join("/lib/modules", unix.ByteSliceToString(system.Release[:]), "kernel/fs/xfs")); err == nil {
		return false
	}
	fd, err := unix.Fsopen("xfs", unix.FSOPEN_CLOEXEC)
	if err == nil {
		_ = unix.Close(fd)
	}
	return errors.Is(err, unix.ENODEV)
}

// openLoop returns the one loop device of an image, and attaches it if necessary. Tasks keep the device in use even if
// this mount namespace has lost the mount. Mounts of one device share a file system; two devices would destroy it.
func openLoop(ctx context.Context, image string) (*os.File, error) {
	const attempts, wait = 50, 100 * time.Millisecond
	for attempt := 1; ; attempt++ {
		device, err := findLoop(image)
		if device == nil && err == nil {
			device, err = attachLoop(image)
		}
		// The kernel detaches in the background, and another program may take a free device first.
		mayPass := errors.Is(err, errAttached) || errors.Is(err, unix.EBUSY) || errors.Is(err, unix.ENXIO)
		if !mayPass || attempt == attempts || !delay.Sleep(ctx, wait) {
			return device, err
		}
	}
}

// findLoop opens the loop device of an image, or returns nil. It compares inodes, as paths differ between namespaces.
func findLoop(image string) (*os.File, error) {
	var want unix.Stat_t
	if err := unix.Stat(image, &want); err != nil {
		return nil, err
	}
	attached, err := filepath.Glob("/sys/block/loop*/loop")
	for _, dir := range attached {
		backing, _ := os.ReadFile(filepath.Join(dir, "backing_file")) // it may just have been detached
		if !strings.Contains(string(backing), filepath.Base(image)) {
			continue
		}
		device, err := os.Open("/dev/" + filepath.Base(filepath.Dir(dir)))
		if err != nil {
			continue // if it has this image, attachLoop finds that locked
		}
		status, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
		if err == nil && status.Device == want.Dev && status.Inode == want.Ino {
			return device, nil
		}
		device.Close()
	}
	return nil, err
}

// attachLoop returns a new loop device, which the kernel detaches when it is neither open nor mounted.
func attachLoop(image string) (*os.File, error) {
	file, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	// The device keeps this open file, and so the lock, for as long as it is attached.
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return nil, errAttached
	} else if err != nil {
		return nil, err
	}
	device, err := openFreeLoop()
	if err != nil {
		return nil, fmt.Errorf("find a free loop device: %w", err)
	}
	config := unix.LoopConfig{Fd: uint32(file.Fd())}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
	if err := unix.IoctlLoopConfigure(int(device.Fd()), &config); err != nil {
		device.Close()
		return nil, fmt.Errorf("attach a loop device: %w", err)
	}
	useDirectIO(int(device.Fd()))
	return device, nil
}

// useDirectIO keeps sectors of 512 bytes if the disk has them, so that programs can write as they could outside the image.
// Where it fails, data is cached twice. Flushes reach the disk either way.
func useDirectIO(device int) {
	if unix.IoctlSetInt(device, unix.LOOP_SET_DIRECT_IO, 1) != nil {
		_ = unix.IoctlSetInt(device, unix.LOOP_SET_BLOCK_SIZE, blockSize)
		_ = unix.IoctlSetInt(device, unix.LOOP_SET_DIRECT_IO, 1)
	}
}

func openFreeLoop() (*os.File, error) {
	control, err := os.OpenFile(LoopControl, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, err
	}
	return os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
}

// resizeLoop makes the loop device of an image as large as the image.
func resizeLoop(image string) error {
	device, err := findLoop(image)
	if err != nil {
		return err
	}
	if device == nil {
		return errAttached
	}
	defer device.Close()
	return unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_CAPACITY, 0)
}

// refuseDiscards keeps fstrim from punching holes into the image. Where that has no effect, Grow fills them again.
func refuseDiscards(device *os.File) {
	_ = os.WriteFile(queueSetting(device, "discard_max_bytes"), []byte("0"), 0)
}

// allowDiscards undoes refuseDiscards, which would also apply to the next user of the device.
func allowDiscards(device *os.File) {
	if limit, err := os.ReadFile(queueSetting(device, "discard_max_hw_bytes")); err == nil {
		_ = os.WriteFile(queueSetting(device, "discard_max_bytes"), limit, 0)
	}
}

func queueSetting(device *os.File, name string) string {
	return filepath.Join("/sys/block", filepath.Base(device.Name()), "queue", name)
}
