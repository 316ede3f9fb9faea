package pool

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

// loopControl hands out loop devices. Tests replace it.
var loopControl = "/dev/loop-control"

var errAttached = errors.New("it is in use by a loop device that warren cannot open; try: losetup --list")

// checkKernel fails if this machine cannot mount a pool. The kernel may load modules for it.
func checkKernel() error {
	const remedy = "install the kernel modules of your distribution"
	if fd, err := unix.Fsopen("xfs", unix.FSOPEN_CLOEXEC); err == nil {
		_ = unix.Close(fd)
	} else if errors.Is(err, unix.ENODEV) {
		return errors.New("the kernel lacks the module xfs; " + remedy)
	}
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("loop devices are not available (%w); %s, or give a container the host's /dev", err, remedy)
	}
	return control.Close()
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
	config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: blockSize}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
	if err := unix.IoctlLoopConfigure(int(device.Fd()), &config); err != nil {
		device.Close()
		return nil, fmt.Errorf("attach a loop device: %w", err)
	}
	// Where this fails, data is cached twice. Flushes reach the disk either way.
	_ = unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_DIRECT_IO, 1)
	return device, nil
}

func openFreeLoop() (*os.File, error) {
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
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
