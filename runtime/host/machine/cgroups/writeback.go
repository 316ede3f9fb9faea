package cgroups

import (
	"os"
	"path/filepath"
	"slices"
)

// CountsWriteback reports whether the counters of a group include what it writes through the page cache. That takes
// version 2 with the controllers for both memory and I/O.
func CountsWriteback(group string) bool {
	dirs, _ := Dirs(group)
	return slices.ContainsFunc(dirs, func(dir string) bool {
		_, noMemory := os.Stat(filepath.Join(dir, "memory.current"))
		_, noIO := os.Stat(filepath.Join(dir, "io.stat"))
		return noMemory == nil && noIO == nil
	})
}
