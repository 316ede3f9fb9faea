package overlays

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// rebase takes out of a layer whatever would hide the difference between two versions of its source. The layer is not
// mounted. After a kill it can be repeated.
func (l layer) rebase(old, next listing) error {
	upper, err := os.OpenRoot(l.upper())
	if err != nil {
		return err
	}
	defer upper.Close()
	r := rebasing{layer: l, root: upper, update: newUpdate(old, next)}
	return r.visit(Top, ".")
}

// update leads from one version of a source to another.
type update struct {
	old, next listing
	news      map[string]bool // the files that are new or different, and the directories that lead to them
}

func newUpdate(old, next listing) update {
	news := map[string]bool{}
	for name, e := range next {
		if e.Content == old[name].Content {
			continue
		}
		for ; name != "."; name = path.Dir(name) {
			news[name] = true
		}
	}
	return update{old: old, next: next, news: news}
}

// replaces reports whether the next version takes the place of a change.
func (u update) replaces(c change) bool {
	for dir := path.Dir(c.name); dir != "."; dir = path.Dir(dir) {
		if u.news[dir] && u.next[dir].Content.Kind != directory {
			return true
		}
	}
	hidesNews := u.news[c.name] && c.now.Content.Kind != directory
	return hidesNews || u.old[c.name].Content != u.next[c.name].Content
}

type rebasing struct {
	layer
	update
	root *os.Root
}

// visit handles a file of the upper directory. lowerDir is the name of its parent in the source.
func (r rebasing) visit(name, lowerDir string) error {
	old, next := r.old[name], r.next[name]
	own, err := describeBeside(r.root, name, old.Content)
	if err != nil {
		return err
	}
	origin := r.origin(name, lowerDir)
	_, isMetacopy := attr(r.root, name, metacopyAttr)
	isOnlyTouched := origin == name && (isMetacopy || own.Content == old.Content)
	isOutdated := r.news[name] || old.Content != next.Content
	hasLostData := isMetacopy && r.old[origin].Content != r.next[origin].Content

	switch {
	case own.Content.Kind == directory:
		return r.visitDir(name, origin)
	case isOutdated && isOnlyTouched:
		return r.root.Remove(name)
	case isOutdated, hasLostData:
		return r.takeOut(name, origin)
	case own.Content.Kind != missing && old.Access != next.Access:
		return next.Access.apply(r.root, name, own.Content.Kind)
	}
	return nil
}

func (r rebasing) visitDir(name, origin string) error {
	old, next, dir := r.old[name], r.next[name], filepath.Join(r.upper(), name)
	isInTheWay := next.Content.Kind != directory || origin != name
	if r.news[name] && isInTheWay {
		return r.takeOut(name, origin)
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
	if _, isOpaque := attr(r.root, name, opaqueAttr); isOpaque && r.news[name] {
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
	redirect, _ := attr(r.root, name, redirectAttr)
	if fromRoot, ok := strings.CutPrefix(redirect, "/"); ok {
		return fromRoot
	}
	return path.Join(lowerDir, cmp.Or(redirect, path.Base(name)))
}

// takeOut moves a change aside until the source has again what the change refers to.
func (r rebasing) takeOut(name, origin string) error {
	record := replacement{Name: name, Covered: []string{name, origin}, Parents: map[string]access{}}
	err := walk(r.root, name, func(name string) (kind, error) {
		if redirect, _ := attr(r.root, name, redirectAttr); path.IsAbs(redirect) { // it was moved here from elsewhere
			record.Covered = append(record.Covered, redirect[1:])
		}
		e, err := describe(r.root, name)
		return e.Content.Kind, err
	})
	if err != nil {
		return err
	}
	record.Sum = r.old.digest(record.Covered)
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		e, err := describe(r.root, dir)
		if err != nil {
			return err
		}
		record.Parents[dir] = e.Access
	}
	// When it returns, its parent may no longer lead to its data.
	if _, isMetacopy := attr(r.root, name, metacopyAttr); isMetacopy {
		if err := unix.Lsetxattr(filepath.Join(r.upper(), name), redirectAttr, []byte("/"+origin), 0); err != nil {
			return err
		}
	}
	return r.moveAside(name, r.old, &record)
}
