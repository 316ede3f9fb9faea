//go:build !linux

package target

// Only nodes write backups that nobody watches, and they run Linux.

func checkDisk(string) error { return nil }

func markDisk(string) {}
