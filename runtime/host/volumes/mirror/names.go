//go:build linux

package mirror

import (
	"path"
	"slices"
	"strings"
)

// staysInside reports whether the names in a message lead to nothing outside the copy.
func (r *receiver) staysInside(kind byte, m Reader) bool {
	switch kind {
	case msgDirectory: // the name of the root is not used
		return len(r.at) == 0 || !isBadName(m.Text())
	case msgLeave: // any other name may be a symbolic link, which chmod follows
		return len(r.at) == 1 || m.Text() == path.Base(r.folder)
	case msgFile:
		m.take(1, true)
		m.known()
		return !isBadName(m.Text())
	case msgLink:
		name, first := m.Text(), m.Text()
		return !isBadName(name) && !slices.ContainsFunc(strings.Split(first, "/"), isBadName)
	case msgSame, msgOther:
		return !isBadName(m.Text())
	}
	return true
}

func isBadName(name string) bool {
	return slices.Contains([]string{"", ".", ".."}, name) || strings.Contains(name, "/")
}
