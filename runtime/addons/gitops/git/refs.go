package git

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
	"github.com/go-git/go-git/v5/plumbing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const (
	branchPrefix = "refs/heads/"
	tagPrefix    = "refs/tags/"
	peeledSuffix = "^{}"
)

// find asks for the commit or the annotated tag that the source's ref stands for. version is the tag that a range has selected.
func (s Source) find(repo repository) (h plumbing.Hash, version string, err error) {
	among, err := v1.VersionRange(s.Ref)
	switch {
	case err != nil:
		return h, "", fmt.Errorf("%s %w: %s", s.shownURL(), ErrNoRef, s.Ref)
	case plumbing.IsHash(s.Ref):
		h, err = s.findPinned(repo)
	case among == nil:
		h, err = s.findName(repo)
	default:
		refs, err := repo.refs([]string{tagPrefix}, false)
		if err != nil {
			return h, "", err
		}
		if version = newest(refs, among, s.Ref); version == "" {
			return h, "", fmt.Errorf("%s %w: no tag matches the version range %s", s.shownURL(), ErrNoRef, s.Ref)
		}
		h = refs[tagPrefix+version]
	}
	return h, version, err
}

func (s Source) findName(repo repository) (h plumbing.Hash, err error) {
	names := []string{branchPrefix + s.Ref, tagPrefix + s.Ref}
	if s.Ref == "" {
		names = []string{"HEAD"}
	} else if s.Ref == "HEAD" || strings.HasPrefix(s.Ref, "refs/") {
		names = append(names, s.Ref)
	}
	refs, err := repo.refs(append(names, "HEAD"), false)
	for _, name := range names {
		if h, ok := refs[name]; ok {
			return h, err
		}
	}
	if err == nil && len(refs) == 0 {
		refs, err = repo.refs([]string{branchPrefix, tagPrefix}, false)
	}
	switch {
	case err != nil:
		return h, err
	case len(refs) == 0:
		return h, fmt.Errorf("%s has no commits yet", s.shownURL())
	case s.Ref == "":
		return h, fmt.Errorf("%s %w as named by its HEAD; set ref to a branch, like main", s.shownURL(), ErrNoRef)
	}
	return h, fmt.Errorf("%s %w: %s", s.shownURL(), ErrNoRef, s.Ref)
}

// findPinned returns an annotated tag of a commit that is named by its hash, if there is one and it may be needed, or else that hash.
// The tag may be signed, and an old server only sends what a reference points to.
func (s Source) findPinned(repo repository) (plumbing.Hash, error) {
	h, prefix := plumbing.NewHash(s.Ref), "HEAD"
	if len(s.Signers) > 0 {
		prefix = tagPrefix
	}
	refs, err := repo.refs([]string{prefix}, true)
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		if tag, ok := strings.CutSuffix(name, peeledSuffix); ok && refs[name] == h {
			return refs[tag], err
		}
	}
	return h, err
}

var (
	// plainVersion matches tags like 1.2 and v3, but neither build numbers like 42 nor dates like 20240101 or 2024.1.5.
	plainVersion = meta.Pattern(`^(v?\d{1,3}\.|v\d{1,5}($|[-+]))`)
	// dateRange matches a range that names a date or a large build number, and dottedRange one that names a version other than 0.0.0.
	dateRange   = meta.Pattern(`(^|[^.\w-])v?\d{4}`)
	dottedRange = meta.Pattern(`[1-9]\d*\.|\.\d*[1-9]`)
)

// newest returns the tag with the greatest version in a range, or "". Dates and build numbers are greater than any version, so they only
// count if the range names one, or if neither the range nor any tag looks like a version.
func newest(refs map[string]plumbing.Hash, among *semver.Constraints, text string) (chosen string) {
	versions, plain := map[string]*semver.Version{}, dottedRange().MatchString(text)
	for name := range refs {
		tag, ok := strings.CutPrefix(name, tagPrefix)
		if v, err := semver.NewVersion(tag); ok && err == nil {
			versions[tag], plain = v, plain || plainVersion().MatchString(tag)
		}
	}
	plain = plain && !dateRange().MatchString(text)
	for tag, v := range versions {
		if plain && !plainVersion().MatchString(tag) || !among.Check(v) {
			continue
		}
		if chosen == "" || cmp.Or(v.Compare(versions[chosen]), cmp.Compare(tag, chosen)) > 0 { // 1.0 and v1.0.0 are equal
			chosen = tag
		}
	}
	return chosen
}
