// Package hostpaths shares the host paths that a node allows between its parts.
package hostpaths

import "sync/atomic"

// Allowed is a list of paths that changes while the node runs. It is safe for concurrent use.
type Allowed struct{ paths atomic.Pointer[[]string] }

// Set replaces the list.
func (a *Allowed) Set(paths []string) { a.paths.Store(&paths) }

// Or returns the list, or fixed if a is nil or empty.
func (a *Allowed) Or(fixed []string) []string {
	if a == nil {
		return fixed
	}
	if paths := a.paths.Load(); paths != nil && len(*paths) > 0 {
		return *paths
	}
	return fixed
}
