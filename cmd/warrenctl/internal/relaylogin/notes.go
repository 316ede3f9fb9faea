package relaylogin

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
)

// SiteNotes are what the user has last told the relay about a site. A relay that is restored from a copy may lack it.
type SiteNotes struct {
	Labels map[string]string `json:"labels,omitempty"`
	// Issued is when the user last made the token of a box for the site, and Changed when the notes were written.
	Issued  time.Time `json:"issued,omitzero"`
	Changed time.Time `json:"changed"`
}

func (l *Login) notesFile(elements ...string) string {
	return filepath.Join(l.dir, "notes", l.Fingerprint, filepath.Join(elements...)+".json")
}

// SiteNotes returns the zero value if there are none that can be read.
func (l *Login) SiteNotes(site string) (n SiteNotes) {
	if _, isName := l.Site(site); !isName || read(l.notesFile("sites", site), &n) != nil {
		return SiteNotes{}
	}
	return n
}

// ChangeSiteNotes changes and writes the notes of a site.
func (l *Login) ChangeSiteNotes(site string, change func(*SiteNotes)) error {
	n := l.SiteNotes(site)
	change(&n)
	n.Changed = time.Now().UTC()
	return write(l.notesFile("sites", site), n)
}

// maxRemovals is below the number that a relay keeps, so that those which it drops do not count as lost.
const maxRemovals = 4000

// KeepRemovals adds the relay's removals to the user's copy of them, and returns those that the relay has lost.
func (l *Login) KeepRemovals(current []relay.Removal) (lost []relay.Removal, _ error) {
	var kept []relay.Removal
	path := l.notesFile("removals")
	if err := read(path, &kept); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, k := range kept {
		isRepeated := func(r relay.Removal) bool {
			return r.Kind == k.Kind && r.Name == k.Name && !r.Time.Before(k.Time)
		}
		if !slices.ContainsFunc(current, isRepeated) {
			lost = append(lost, k)
		}
	}
	all := slices.Concat(lost, current)
	slices.SortStableFunc(all, func(a, b relay.Removal) int { return a.Time.Compare(b.Time) })
	all = all[max(len(all)-maxRemovals, 0):]
	if slices.Equal(all, kept) {
		return lost, nil
	}
	return lost, write(path, all)
}
