package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/volumebackup"
)

// Choice is what a user has said about the backups that are meant. Empty fields match all.
type Choice struct {
	Site string // a Site, the name of one, or the ID of a cluster
	Of   Subject
	ID   string
	At   time.Time // none that is newer

	own Site
}

// Prefer puts the backups that a running cluster has made before those of its other epochs.
func (w *Choice) Prefer(c *v1.Cluster) { w.own = Site(fmt.Sprintf("%s@%d", c.Spec.ID, c.Status.Epoch)) }

// FellBack reports whether b is from before the preferred cluster's recovery, although the user did not ask for that.
func (w Choice) FellBack(b Backup) bool {
	sameCluster := b.Site.Cluster() == w.own.Cluster()
	return w.ID == "" && w.Site != string(b.Site) && sameCluster && b.Site.epoch() < w.own.epoch()
}

// SetTime sets At from a time, which is local if it has no zone, or from an age.
func (w *Choice) SetTime(text string, now time.Time) error {
	if age, err := time.ParseDuration(text); err == nil && age >= 0 {
		w.At = now.Add(-age)
		return nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		at, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location())
		if err == nil && !at.IsZero() {
			w.At = at
			return nil
		}
	}
	return fmt.Errorf("%q: use an age like 2h30m, or a time like 2026-01-02T15:04 or 2026-01-02T15:04:05Z", text)
}

func (w Choice) matches(b Backup) bool {
	tooNew := !w.At.IsZero() && b.Time.Truncate(time.Second).After(w.At) // lists show whole seconds
	return !tooNew && cmp.Or(w.Of, b.Of) == b.Of && cmp.Or(w.ID, b.ID) == b.ID
}

// Select returns the backups that match. It fails if there are none, and says what there is.
func (c Catalog) Select(w Choice) (Catalog, error) {
	if len(c.Backups) == 0 {
		none := "there are no backups" + when(w.Of != "", " of "+string(w.Of))
		return c, errors.New(strings.Join(append([]string{none}, c.Warnings()...), "; "))
	}
	if w.Site != "" {
		sites, clusters := map[Site]bool{}, map[string]bool{}
		for _, b := range c.Backups { // a site that was renamed has all of its names
			if slices.Contains([]string{string(b.Site), b.SiteName, b.Site.Cluster()}, w.Site) {
				sites[b.Site] = true
				clusters[b.Site.Cluster()] = true
			}
		}
		if len(sites) == 0 {
			return c, fmt.Errorf("there are no backups of site %q, but of:%s", w.Site, c.describeSites())
		}
		c.Backups = filter(c.Backups, func(b Backup) bool { return sites[b.Site] })
		c.Unreadable = filter(c.Unreadable, func(u Unreadable) bool { return clusters[u.Cluster] })
	}
	if !slices.ContainsFunc(c.Backups, w.matches) {
		return c, fmt.Errorf("%w%s", c.noMatch(w), c.passphraseHint(w))
	}
	c.Backups = filter(c.Backups, w.matches)
	c.Unreadable = filter(c.Unreadable, func(u Unreadable) bool { return w.ID == "" && cmp.Or(w.Of, u.Of) == u.Of })
	return c, nil
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func byTime(a, b Backup) int { return a.Time.Compare(b.Time) }

func (c Catalog) passphraseHint(w Choice) string {
	mayMatch := func(u Unreadable) bool { return !u.Damaged && !u.Archived && cmp.Or(w.Of, u.Of) == u.Of }
	return when(slices.ContainsFunc(c.Unreadable, mayMatch),
		"; other backups have another passphrase: use the target's URL with --passphrase-file")
}

func (c Catalog) noMatch(w Choice) error {
	of := when(w.Of != "", " of "+string(w.Of))
	if later := filter(c.Backups, Choice{Of: w.Of, ID: w.ID}.matches); len(later) > 0 {
		return fmt.Errorf("there is no backup%s from %s or earlier; the oldest is from %s",
			of, w.At.UTC().Format(time.RFC3339), slices.MinFunc(later, byTime).Made())
	}
	if w.ID != "" {
		return fmt.Errorf("there is no backup %q%s; warrenctl backup list URL --all shows the IDs", w.ID, of)
	}
	subjects := map[string]bool{}
	for _, b := range c.Backups {
		subjects[string(b.Of)] = true
	}
	return fmt.Errorf("there is no backup%s, but of: %s", of, strings.Join(meta.SortedKeys(subjects), ", "))
}

func (c Catalog) sites() []Backup {
	return firstOfEach(c.Backups, func(b Backup) Site { return b.Site })
}

func (c Catalog) ofSite(s Site) []Backup {
	return filter(c.Backups, func(b Backup) bool { return b.Site == s })
}

func (c Catalog) describeSites() string {
	var text strings.Builder
	for _, first := range c.sites() {
		all := c.ofSite(first.Site)
		oldest, newest := slices.MinFunc(all, byTime), slices.MaxFunc(all, byTime)
		fmt.Fprintf(&text, "\n  --site %s  %sbacked up from %s to %s",
			first.Site, when(newest.SiteName != "", newest.SiteName+", "), oldest.Made(), newest.Made())
	}
	return text.String()
}

// CheckOneSite asks the user to choose if the backups are of several sites. The newest need not be the right one:
// it may be a rehearsal of a recovery, or a machine that was set up empty.
func (c Catalog) CheckOneSite() error {
	if len(c.sites()) > 1 {
		return fmt.Errorf("there are backups of several sites, or of a site and its recoveries; choose one:%s",
			c.describeSites())
	}
	return nil
}

// Choose returns the newest backup that matches, if there is no doubt which that is. w has a subject or an ID.
func (c Catalog) Choose(w Choice) (Backup, error) {
	c, err := c.Select(w)
	if err != nil {
		return Backup{}, err
	}
	otherCluster := func(b Backup) bool { return b.Site.Cluster() != w.own.Cluster() }
	if own := c.upTo(w.own); len(own) > 0 && !slices.ContainsFunc(c.Backups, otherCluster) {
		c.Backups = c.ofSite(own[0].Site)
	}
	if err := cmp.Or(c.CheckOneSite(), c.checkOneVolume()); err != nil {
		return Backup{}, err
	}
	newest := c.Backups[0]
	if newest.Problem == "" || w.ID != "" { // a single path in it may be intact
		return newest, nil
	}
	if newest.Archived {
		return Backup{}, fmt.Errorf("backup %s of %s cannot be read yet: %s", newest.ID, newest.Of, newest.Problem)
	}
	way := "no other one is intact"
	if i := slices.IndexFunc(c.Backups, isIntact); i >= 0 {
		way = fmt.Sprintf("the newest intact one is from %s: --backup %s", c.Backups[i].Made(), c.Backups[i].ID)
	}
	return Backup{}, fmt.Errorf("backup %s of %s is damaged: %s; %s", newest.ID, newest.Of, newest.Problem, way)
}

func isIntact(b Backup) bool { return b.Problem == "" }

// checkOneVolume asks the user to choose unless the newest backup descends from all volumes that had its name.
func (c Catalog) checkOneVolume() error {
	newest, rivals := c.Backups[0], volumebackup.Rivals(c.Backups, Backup.About)
	if len(rivals) == 0 {
		return nil
	}
	var text strings.Builder
	for _, b := range append([]Backup{newest}, rivals...) {
		fmt.Fprintf(&text, "\n  --backup %s  of %s, made %s, with %s",
			b.ID, b.About().VolumeID(), b.Made(), v1.Size(meta.Bytes(b.Bytes)))
	}
	return fmt.Errorf("several volumes had this name, and may not have had the same data; choose one:%s", text.String())
}
