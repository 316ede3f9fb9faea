//go:build !linux

package blocks

// Tracker does nothing on this system.
type Tracker struct{}
