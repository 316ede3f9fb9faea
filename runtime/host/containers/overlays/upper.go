package overlays

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
)

// Attributes of the files in an upper directory, as in the kernel's Documentation/filesystems/overlayfs.rst.
const (
	metacopyAttr = "trusted.overlay.metacopy" // the data is in the lower directory
	redirectAttr = "trusted.overlay.redirect" // the file has another name there
	opaqueAttr   = "trusted.overlay.opaque"   // the directory hides the lower one
)

func attr(root *os.Root, name, attr string) (value string, ok bool) {
	buffer := make([]byte, unix.PathMax)
	n, err := unix.Lgetxattr(filepath.Join(root.Name(), name), attr, buffer)
	if err != nil {
		return "", false
	}
	return string(buffer[:n]), true
}

// hasOwnData reports whether an upper directory has content at or below a name that its source lacks. One that cannot
// be read may have.
func hasOwnData(upper, name string, source listing) bool {
	root, err := os.OpenRoot(upper)
	if err != nil {
		return osfile.IgnoreMissing(err) != nil
	}
	defer root.Close()
	return walk(root, name, func(name string) (kind, error) {
		was := source[name].Content
		own, err := describeBeside(root, name, was)
		_, isMetacopy := attr(root, name, metacopyAttr)
		hasContent := own.Content.Kind == link || own.Content.Kind == regular && !isMetacopy
		if hasContent && own.Content != was {
			err = fs.SkipAll
		}
		return own.Content.Kind, err
	}) != nil
}

// DirsWithData returns the directories of the keys under which tasks have written something. It needs no mounts.
func (s *Store) DirsWithData() (dirs []string) {
	keys, _ := os.ReadDir(s.DataDir) // most nodes have none
	for _, key := range keys {
		if s.KeyHasData(key.Name()) {
			dirs = append(dirs, layer{store: s, key: key.Name()}.keyDir())
		}
	}
	return dirs
}

// KeyHasData reports whether tasks may have written something under a key. It needs no mounts.
func (s *Store) KeyHasData(key string) bool {
	mounted, idle, err := s.layers("", key)
	isWritten := func(l layer) bool { return hasOwnData(l.upper(), Top, l.base()) }
	return err != nil || slices.ContainsFunc(append(mounted, idle...), isWritten) || layer{store: s, key: key}.keepsReplacedData()
}

func (l layer) keepsReplacedData() bool {
	entries, _ := os.ReadDir(l.replaced())
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.IsDir() && hasOwnData(l.replaced(), e.Name(), nil)
	})
}
