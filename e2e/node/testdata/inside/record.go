package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// record waits for the file dir/go. Then it takes all space or all inodes there, and for ever whatever becomes free.
// With an address it listens, as a database does.
func record(dir, resource, address string) {
	if address != "" {
		l, err := net.Listen("tcp", address)
		exitOn(err)
		defer l.Close()
	}
	f, err := os.OpenFile(filepath.Join(dir, "film"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	exitOn(err)
	fmt.Println("recording")
	for unix.Access(filepath.Join(dir, "go"), unix.F_OK) != nil {
		time.Sleep(10 * time.Millisecond)
	}
	for n := time.Now().UnixNano(); resource == "inodes"; n++ {
		if os.WriteFile(filepath.Join(dir, strconv.FormatInt(n, 36)), nil, 0o600) != nil {
			time.Sleep(5 * time.Millisecond)
		}
	}
	var disk unix.Statfs_t
	size, _ := f.Seek(0, unix.SEEK_END)
	exitOn(unix.Statfs(dir, &disk))
	for more := int64(disk.Bavail) * disk.Bsize; more > 0 && unix.Fallocate(int(f.Fd()), 0, size, more) != nil; {
		more -= 1 << 20
	}
	for frame := make([]byte, 64<<10); ; {
		if _, err := f.Write(frame); err == nil {
		} else if _, err := f.Write(frame[:512]); err != nil {
			time.Sleep(5 * time.Millisecond)
		}
	}
}

// queue waits for the file dir/journal, and allocates all but 130 MiB of the disk for it. After the file dir/go it
// writes as fast as it can.
func queue(dir string) {
	await := func(name string) *os.File {
		for ; ; time.Sleep(10 * time.Millisecond) {
			if f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0); err == nil {
				return f
			}
		}
	}
	journal := await("journal")
	var disk unix.Statfs_t
	exitOn(unix.Statfs(dir, &disk))
	exitOn(unix.Fallocate(int(journal.Fd()), 0, 0, int64(disk.Bavail)*disk.Bsize-130<<20))
	for f, frame := await("go"), make([]byte, 1<<20); ; {
		_, err := f.Write(frame)
		exitOn(err)
	}
}

// daemon needs a little room when it starts, as most servers do.
func daemon() {
	exitOn(os.WriteFile("/pid", []byte("1\n"), 0o600))
	l, err := net.Listen("tcp", ":8080")
	for err == nil {
		var c net.Conn
		if c, err = l.Accept(); err == nil {
			c.Close()
		}
	}
	exitOn(err)
}

func exitOn(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}
