//go:build e2e && linux

package blocks

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/host/volumes/reflink"
)

// duringSlowWrite calls work while a direct write has set the times of a file, but has not stored its data yet.
// The write waits for the first page of its own buffer, as it might for a slow disk.
func duringSlowWrite(t *testing.T, path string, work func()) {
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC, 0, 0)
	if errno != 0 {
		t.Skipf("userfaultfd: %v", errno)
	}
	resume := sync.OnceFunc(func() { unix.Close(int(fd)) })
	defer resume()
	page := os.Getpagesize()
	data, err := unix.Mmap(-1, 0, 4*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	check(t, err)
	defer unix.Munmap(data)
	copy(data[page:], noise(7, 3*page))
	check(t, unix.Madvise(data[:page], unix.MADV_DONTNEED))
	ioctl := func(request uintptr, argument [4]uint64) {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(unsafe.Pointer(&argument))); errno != 0 {
			t.Fatal(errno)
		}
	}
	const ioctlAPI, version, ioctlRegister, missingPages = 0xc018aa3f, 0xaa, 0xc020aa00, 1
	ioctl(ioctlAPI, [4]uint64{version})
	ioctl(ioctlRegister, [4]uint64{uint64(uintptr(unsafe.Pointer(&data[0]))), uint64(page), missingPages})
	written := make(chan error, 1)
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT, 0)
	check(t, err)
	defer f.Close()
	go func() {
		_, err := f.WriteAt(data, groupSize/2)
		written <- err
	}()
	_, err = unix.Read(int(fd), make([]byte, 32))
	check(t, err)
	<-time.After(2 * clockTick)                  // the file now looks settled
	time.AfterFunc(500*time.Millisecond, resume) // work is right to wait for the write
	work()
	resume()
	check(t, <-written)
}

// snapshotPass makes a pass of a snapshot. After the last one the trees must be equal.
func (p *pair) snapshotPass(memory *mirror.Memory, last bool) {
	p.t.Helper()
	_, err := mirror.Pass(p.t.Context(), p.tree.Dir, p.replica.Dir, mirror.Options{Memory: memory, Last: last})
	check(p.t, err)
	if last && describeTree(p.t, p.replica.Dir) != describeTree(p.t, p.tree.Dir) {
		p.t.Fatal("the snapshot differs from the tree")
	}
}

func TestSlowWriteIsNotMissed(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			d := newDisk(t, kind, "rw", 320<<20)
			t.Run("replica", func(t *testing.T) {
				p := newPair(t, filepath.Join(d.dir, "replica"), memoryDir(t))
				check(t, errors.Join(writeAt(p.path("table"), noise(1, groupSize), 0), mirror.Sync(d.dir)))
				duringSlowWrite(t, p.path("table"), func() {
					_, err := p.round()
					check(t, err)
				})
				p.sync()
			})
			t.Run("snapshot", func(t *testing.T) {
				p, memory := newPair(t, d.dir, d.dir), &mirror.Memory{}
				check(t, writeAt(p.path("table"), noise(1, groupSize), 0))
				p.snapshotPass(memory, false)
				duringSlowWrite(t, p.path("table"), func() { p.snapshotPass(memory, false) })
				p.snapshotPass(memory, true)
			})
		})
	}
}

func TestCloneWaitsForDirectWrites(t *testing.T) {
	d := newDisk(t, "xfs", "rw", 320<<20)
	table, cloner := filepath.Join(d.dir, "table"), &reflink.Cloner{}
	check(t, writeAt(table, noise(1, groupSize), 0))
	from, err := os.Open(table)
	check(t, err)
	defer from.Close()
	to, err := os.Create(table + ".clone")
	check(t, err)
	defer to.Close()
	update := func() { check(t, cloner.Update(t.Context(), int(to.Fd()), int(from.Fd()))) }
	update()
	duringSlowWrite(t, table, update)
	want, _ := os.ReadFile(table)
	if got, err := os.ReadFile(to.Name()); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the clone lacks a write that began before its update (%v)", err)
	}
}

// Btrfs lists a compressed extent without saying which part of it a file uses.
func TestCompressedExtentsThatLookAlike(t *testing.T) {
	const half = 64 << 10
	d := newDisk(t, "btrfs", "compress-force", 320<<20)
	p, memory := newPair(t, d.dir, d.dir), &mirror.Memory{}
	halves := append(bytes.Repeat([]byte("a"), half), bytes.Repeat([]byte("b"), half)...)
	check(t, errors.Join(writeAt(p.path("halves"), halves, 0), writeAt(p.path("table"), []byte("end"), groupSize)))
	from, err := os.Open(p.path("halves"))
	check(t, err)
	defer from.Close()
	to, err := os.OpenFile(p.path("table"), os.O_WRONLY, 0)
	check(t, err)
	defer to.Close()
	for _, offset := range []int64{0, half} {
		at := int64(half)
		_, err := unix.CopyFileRange(int(from.Fd()), &offset, int(to.Fd()), &at, half, 0)
		check(t, err)
		p.snapshotPass(memory, true)
	}
}
