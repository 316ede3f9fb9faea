package loader

import (
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/runtime/manifest"
)

// noteReader notes which site reads a file: the directory of the outermost open kustomization, or "" if the file is read for itself.
func (l *loader) noteReader(name string) {
	abs, site := l.tree.abs(name), l.site
	if len(l.open) == 0 || strings.HasPrefix(abs, l.tree.abs(site)+string(filepath.Separator)) {
		site = ""
	}
	if !slices.Contains(l.readers[abs], site) {
		l.readers[abs] = append(l.readers[abs], site)
	}
}

// blameSites replaces all problems if objects are there twice because several sites are read at once. That alone is no mistake: they may
// give their base different namespaces.
func (l *loader) blameSites() {
	for _, p := range l.problems.List {
		readers := l.readers[l.tree.abs(p.File)]
		if len(readers) < 2 || !p.Duplicate {
			continue
		}
		l.problems = manifest.Problems{}
		switch sites := slices.DeleteFunc(readers, func(site string) bool { return site == "" }); len(sites) {
		case 1:
			l.fail(p.File, 0, "is read on its own, and %s also includes it; name one site", sites[0])
		case 2:
			l.fail(p.File, 0, "%s and %s both include this; name one site", sites[0], sites[1])
		default:
			l.fail(p.File, 0, "%s all include this; name one site", manifest.Enumerate(sites))
		}
		return
	}
}
