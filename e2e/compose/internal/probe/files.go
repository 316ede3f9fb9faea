//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// leaveTraces writes a file to each directory, and records whether that of an earlier run is there.
func (f facts) leaveTraces(service string) {
	for _, dir := range append([]string{"/tmp"}, *files...) {
		trace := filepath.Join(dir, ".trace-"+service)
		f["kept "+dir] = read(trace)
		_ = os.WriteFile(trace, []byte("yes"), 0o644) // the fact "writable" tells
	}
}

func (f facts) fileSystem() {
	for _, path := range append([]string{"/tmp", "/run", "/dev/shm"}, *files...) {
		f.attributes(path)
	}
	for _, path := range *files {
		f["content "+path] = content(path)
	}
	for _, path := range []string{"/", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/sys", "/sys/fs/cgroup",
		"/proc/sys/kernel/hostname", "/dev", "/dev/mqueue"} {
		f.set("writable "+path, "yes", unix.Access(path, unix.W_OK))
	}
	for line := range strings.Lines(read("/proc/self/mounts")) {
		// What is masked or mounted in these depends on the kernel, and on the age of Docker.
		point := strings.Fields(line)[1]
		if !strings.HasPrefix(point, "/sys/") && !strings.HasPrefix(point, "/proc/") {
			f["mount "+point] = "yes"
		}
	}
	f.set("firmware visible", content("/sys/firmware") != "", nil)
	for name := range strings.FieldsSeq(content("/dev")) {
		f["entry /dev/"+name] = "yes"
	}
	for _, path := range *devices {
		f.device(path)
	}
}

func (f facts) attributes(path string) {
	var s unix.Stat_t
	err := unix.Stat(path, &s)
	f.set("mode "+path, fmt.Sprintf("%o", s.Mode), err)
	f.set("owner "+path, fmt.Sprintf("%d:%d", s.Uid, s.Gid), err)
	f.set("writable "+path, unix.Access(path, unix.W_OK) == nil, nil)
	var fs unix.Statfs_t
	err = unix.Statfs(path, &fs)
	f.set("noexec "+path, fs.Flags&unix.ST_NOEXEC != 0, err)
	if fs.Type == unix.TMPFS_MAGIC && fs.Flags&unix.ST_RDONLY == 0 {
		f.set("tmpfs size "+path, fs.Blocks, nil)
	}
}

// content returns the text of a file, or the visible names in a directory.
func content(path string) string {
	entries, err := os.ReadDir(path)
	if err != nil {
		return read(path)
	}
	var all []string
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return strings.Join(slices.DeleteFunc(all, func(name string) bool { return name[0] == '.' }), " ")
}

func (f facts) device(path string) {
	var s unix.Stat_t
	err := unix.Stat(path, &s)
	f.set("device "+path, fmt.Sprintf("%o %d:%d %x", s.Mode, s.Uid, s.Gid, s.Rdev), err)
	for name, mode := range map[string]int{"readable ": os.O_RDONLY, "writable ": os.O_WRONLY} {
		file, err := os.OpenFile(path, mode, 0)
		f.set(name+path, "yes", err)
		file.Close()
	}
}
