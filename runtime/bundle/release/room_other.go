//go:build !linux

package release

// checkRoom matters only on nodes.
func checkRoom(string, int64) error { return nil }
