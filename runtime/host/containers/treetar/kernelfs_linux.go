package treetar

import (
	"os"

	"golang.org/x/sys/unix"
)

// kernels reports whether a directory is in a proc or sysfs file system.
func kernels(d *os.File) bool {
	var st unix.Statfs_t
	return unix.Fstatfs(int(d.Fd()), &st) == nil && (st.Type == unix.PROC_SUPER_MAGIC || st.Type == unix.SYSFS_MAGIC)
}
