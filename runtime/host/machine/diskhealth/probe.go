// Package diskhealth finds out whether the disks of a node can be written, without writing to a healthy disk.
package diskhealth

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

const (
	// MinFree is how many bytes a disk needs, and minInodes how many inodes. One that has run out needs twice as many.
	MinFree   = 24 << 20
	minInodes = 64

	// sampleFile is a file with content that every node has. testFile exists only during a test write.
	sampleFile = "node.json"
	testFile   = ".write-test"
	blockSize  = 4096
)

// disk is the file system of a data directory. Only progress and progressUnknown may be called while probe runs.
type disk struct {
	dir     string
	sample  string        // the file in dir that is opened and read
	device  atomic.Uint64 // on which dir was last seen
	pinned  atomic.Uint64 // the device on which the node has files open, or 0
	reading atomic.Bool   // the probe waits for a read
	writing atomic.Bool   // the probe waits for a test write

	writes   uint64 // that the device had completed at the last probe
	inFlight uint64 // writes in flight that a test write has overtaken: some drivers miscount them
}

// probe examines the disk, which had the fault was. If write is set, it ends with a test write. It hangs with the disk.
func (d *disk) probe(was v1.DiskFaultReason, write bool) v1.DiskFault {
	var dir unix.Stat_t
	var usage unix.Statfs_t
	err := errors.Join(unix.Stat(d.dir, &dir), unix.Statfs(d.dir, &usage))
	gone := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR)
	pinned := d.pinned.Load()
	if gone && pinned != 0 {
		return d.fault(v1.DiskIOError, "%s was removed, or its disk unmounted, while warren was using it")
	}
	if err != nil {
		return d.faultOf(err)
	}
	d.device.Store(dir.Dev)
	if pinned != 0 && pinned != dir.Dev {
		return d.fault(v1.DiskIOError, "the disk of %s was unmounted or replaced while warren was using it")
	}
	for _, step := range []func() error{d.removeNothing, d.openForWriting, d.readDevice} {
		if fault := d.faultOf(step()); fault.Reason != "" {
			return fault
		}
	}
	if fault := d.shortage(&usage, was); fault.Reason != "" {
		return fault
	}
	return d.checkWrites(write)
}

// checkWrites makes a test write if write is set, or if the writes of others seem to hang.
func (d *disk) checkWrites(write bool) v1.DiskFault {
	if d.writesAreStuck() || write {
		return d.faultOf(d.testWrite())
	}
	return v1.DiskFault{}
}

func (d *disk) fault(reason v1.DiskFaultReason, format string) v1.DiskFault {
	return v1.DiskFault{Reason: reason, Message: fmt.Sprintf(format, d.dir)}
}

func (d *disk) stalled() v1.DiskFault {
	return d.fault(v1.DiskStalled, "the disk of %s does not respond")
}

// faultOf returns what an error says about the disk. Most, like a missing file or a lack of memory, say nothing.
func (d *disk) faultOf(err error) v1.DiskFault {
	errno, _ := errors.AsType[unix.Errno](err)
	switch errno {
	case unix.EROFS:
		return d.fault(v1.DiskReadOnly, "%s is on a read-only file system")
	case unix.ENOSPC, unix.EDQUOT:
		return d.fault(v1.DiskNoSpace, "no space is left at %s")
	case unix.EIO, unix.ENXIO, unix.ENODEV, unix.ENOMEDIUM, unix.EUCLEAN, unix.EBADMSG:
		return d.fault(v1.DiskIOError, "the disk of %s fails: "+errno.Error())
	}
	return v1.DiskFault{}
}

// shortage returns what the file system has run out of. A total of 0 means that it has no limit.
func (d *disk) shortage(usage *unix.Statfs_t, was v1.DiskFaultReason) v1.DiskFault {
	bytes, inodes := uint64(MinFree), uint64(minInodes)
	switch was {
	case v1.DiskNoSpace:
		bytes *= 2
	case v1.DiskNoInodes:
		inodes *= 2
	}
	switch {
	case usage.Blocks > 0 && usage.Bavail*uint64(usage.Bsize) < bytes:
		return d.faultOf(unix.ENOSPC)
	case usage.Files > 0 && usage.Ffree < inodes:
		return d.fault(v1.DiskNoInodes, "the file system of %s has run out of inodes")
	}
	return v1.DiskFault{}
}

// removeNothing removes a file that does not exist. The kernel obtains write access before it looks for the name, so
// this fails on a read-only mount and waits on a frozen one.
func (d *disk) removeNothing() error { return unix.Unlink(filepath.Join(d.dir, testFile+".none")) }

// openForWriting fails on an ext4 that has given up after an error, which newer kernels still list as writable.
func (d *disk) openForWriting() error {
	f, err := os.OpenFile(filepath.Join(d.dir, d.sample), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

// readDevice reads a block past the page cache, which would hide a device that hangs or is gone.
// Btrfs and ZFS may serve so small a file from memory all the same.
func (d *disk) readDevice() error {
	d.reading.Store(true)
	defer d.reading.Store(false)
	f, err := os.OpenFile(filepath.Join(d.dir, d.sample), os.O_RDONLY|unix.O_DIRECT|unix.O_NOATIME, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	aligned, err := unix.Mmap(-1, 0, blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	_, err = f.Read(aligned)
	return errors.Join(err, unix.Munmap(aligned))
}

func (d *disk) testWrite() error {
	d.writing.Store(true)
	defer d.writing.Store(false)
	f, err := os.OpenFile(filepath.Join(d.dir, testFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, blockSize))
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}

// Columns of the files stat and inflight of a block device.
const (
	statReads      = 0
	statWrites     = 4
	statDiscards   = 11
	inflightWrites = 1
)

// blockDevices has a directory for each block device. Tests replace it.
var blockDevices = "/sys/dev/block"

// counter returns a number from the device's directory in sysfs, or 0. Btrfs, ZFS and tmpfs have none.
func (d *disk) counter(file string, column int) uint64 {
	device := d.device.Load()
	text, _ := os.ReadFile(fmt.Sprintf("%s/%d:%d/%s", blockDevices, unix.Major(device), unix.Minor(device), file))
	fields := strings.Fields(string(text))
	if column >= len(fields) {
		return 0
	}
	n, _ := strconv.ParseUint(fields[column], 10, 64)
	return n
}

// completedWrites includes discards, as from fstrim, which count as writes while they are in flight.
func (d *disk) completedWrites(file string) uint64 {
	return d.counter(file, statWrites) + d.counter(file, statDiscards)
}

// progressUnknown reports whether the probe waits for the device, and no counters tell slow from stalled.
func (d *disk) progressUnknown() bool {
	waits := d.writing.Load() || d.reading.Load()
	return waits && d.counter("stat", statReads) == 0 && d.completedWrites("stat") == 0
}

// writesAreStuck reports whether the device has writes to do, but has completed none since the last call.
func (d *disk) writesAreStuck() bool {
	writes, inFlight := d.completedWrites("stat"), d.counter("inflight", inflightWrites)
	stuck := writes == d.writes && inFlight > d.inFlight
	d.writes = writes
	if stuck || inFlight < d.inFlight {
		d.inFlight = inFlight
	}
	return stuck
}

// progress returns a number that changes while the device works off what the probe may be queued behind. Reads count
// only for a read, since a frozen file system serves them, too.
func (d *disk) progress() uint64 {
	n := d.completedWrites("stat")
	if d.reading.Load() {
		n += d.counter("stat", statReads) + d.counter("../stat", statReads)
	}
	if d.reading.Load() || d.writing.Load() {
		n += d.completedWrites("../stat") // of other partitions
	}
	return n
}
