package tasklog

import (
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// This file reads files and directories without changing their access times. On a disk that is mounted with
// relatime, the default, an ordinary read writes the inode after each change of the file, and once a day.

// openNoAtime is like os.Open.
func openNoAtime(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) { // only the owner and root may use O_NOATIME
		return os.Open(path)
	}
	return f, err
}

// ReadFileNoAtime is like os.ReadFile.
func ReadFileNoAtime(path string) ([]byte, error) {
	f, err := openNoAtime(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// NamesNoAtime returns the names in a directory, sorted.
func NamesNoAtime(dir string) ([]string, error) {
	f, err := openNoAtime(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	names, err := f.Readdirnames(-1)
	slices.Sort(names)
	return names, err
}
