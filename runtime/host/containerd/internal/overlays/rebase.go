package overlays

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Attributes of the files in an upper directory, as in the kernel's Documentation/filesystems/overlayfs.rst.
const (
	metacopyAttr = "trusted.overlay.metacopy" // the data is in the lower directory
	redirectAttr = "trusted.overlay.redirect" // the file has another name there
	opaqueAttr   = "trusted.overlay.opaque"   // the directory hides the lower one
)

// rebase takes out of a layer whatever would hide the difference between two versions of its source. The layer is not
// mounted. After a kill it can be repeated.
func (l layer) rebase(old, next listing) error {
	upper, err := os.OpenRoot(l.upper())
	if err != nil {
		return err
	}
	defer upper.Close()
	r := rebasing{layer: l, root: upper, old: old, next: next, news: newsOf(old, next)}
	return r.visit(Top, ".")
}

// newsOf returns the files that are new or different in a source, and the directories that lead to them.
func newsOf(old, next listing) map[string]bool {
	news := map[string]bool{}
	for name, e := range next {
		if e.Content == old[name].Content {
			continue
		}
		for ; name != "."; name = path.Dir(name) {
			news[name] = true
		}
	}
	return news
}

type rebasing struct {
	layer
	root      *os.Root
	old, next listing
	news      map[string]bool
}

// visit handles a file of the upper directory. lowerDir is the name of its parent in the source.
func (r rebasing) visit(name, lowerDir string) error {
	old, next := r.old[name], r.next[name]
	own, err := describeBeside(r.root, name, old.Content)
	if err != nil {
		return err
	}
	origin := r.origin(name, lowerDir)
	_, isMetacopy := r.attr(name, metacopyAttr)
	hasOwnData := own.Content.Kind != missing && !isMetacopy && own.Content != old.Content
	isOutdated := r.news[name] || old.Content != next.Content
	hasLostData := isMetacopy && r.old[origin].Content != r.next[origin].Content

	switch {
	case own.Content.Kind == directory:
		return r.visitDir(name, origin)
	case isOutdated && hasOwnData:
		return r.moveAside(name, &replacement{Name: name, Covered: old.Content})
	case isOutdated, hasLostData:
		return r.root.Remove(name)
	case own.Content.Kind != missing && old.Access != next.Access:
		return next.Access.apply(r.root, name, own.Content.Kind)
	}
	return nil
}

func (r rebasing) visitDir(name, origin string) error {
	old, next, dir := r.old[name], r.next[name], filepath.Join(r.upper(), name)
	isInTheWay := next.Content.Kind != directory || origin != name
	if r.news[name] && isInTheWay {
		return r.moveAside(name, nil)
	}
	children, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, child := range children {
		if err := r.visit(path.Join(name, child.Name()), origin); err != nil {
			return err
		}
	}
	if _, isOpaque := r.attr(name, opaqueAttr); isOpaque && r.news[name] {
		if err := unix.Lremovexattr(dir, opaqueAttr); err != nil {
			return err
		}
	}
	switch {
	case old.Content.Kind == directory && next.Content.Kind == missing:
		_ = r.root.Remove(name) // unless the task has files there
	case next.Content.Kind == directory && old.Access != next.Access:
		return next.Access.apply(r.root, name, directory)
	}
	return nil
}

// origin returns the name in the source of a file that the task may have renamed.
func (r rebasing) origin(name, lowerDir string) string {
	redirect, _ := r.attr(name, redirectAttr)
	if fromRoot, ok := strings.CutPrefix(redirect, "/"); ok {
		return fromRoot
	}
	return path.Join(lowerDir, cmp.Or(redirect, path.Base(name)))
}

func (r rebasing) attr(name, attr string) (value string, ok bool) {
	buffer := make([]byte, unix.PathMax)
	n, err := unix.Lgetxattr(filepath.Join(r.upper(), name), attr, buffer)
	if err != nil {
		return "", false
	}
	return string(buffer[:n]), true
}
