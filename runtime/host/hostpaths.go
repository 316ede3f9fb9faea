package host

import "sync/atomic"

// This file shares the host paths that a node allows between its parts.

// AllowedPaths is a list of paths that changes while the node runs. It is safe for concurrent use.
type AllowedPaths struct{ paths atomic.Pointer[[]string] }

// Set replaces the list.
func (a *AllowedPaths) Set(paths []string) { a.paths.Store(&paths) }

// Or returns the list, or fixed if a is nil or empty.
func (a *AllowedPaths) Or(fixed []string) []string {
	if a == nil {
		return fixed
	}
	if paths := a.paths.Load(); paths != nil && len(*paths) > 0 {
		return *paths
	}
	return fixed
}
