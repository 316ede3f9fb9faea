package gauge

// pinnedPerFile is about the size of an inode and its directory entry. The kernel counts them as cache, but cannot drop
// them while the file or socket is open.
const pinnedPerFile = 1280

// Pinned returns how much of some cache of the kernel so many open files may keep in memory.
func Pinned(cache, files int64) int64 { return min(cache, files*pinnedPerFile) }

// FilesInUse returns how many files are open on the machine.
func FilesInUse() int64 {
	level := Files()
	return level.Size - level.Free
}

// FileSlots returns the size of a process's table of descriptors. Unlike a count of its files, it costs the same for a
// million as for one.
func FileSlots(pid int) int64 { return field(read(procFile(pid, "status")), "\nFDSize:") }

// available returns the memory that programs can still get, given /proc/meminfo.
func available(info []byte, openFiles int64) int64 {
	return max(field(info, "MemAvailable:")<<10-Pinned(field(info, "SReclaimable:")<<10, openFiles), 0)
}
