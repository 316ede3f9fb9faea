//go:build !linux

package blocks

// MemoryLimit returns the most memory that an index and its sink may take on this machine.
func MemoryLimit() int64 { return 1 << 30 }
