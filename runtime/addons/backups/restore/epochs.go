package restore

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

func (s Site) epoch() int64 {
	_, text, _ := strings.Cut(string(s), "@")
	epoch, _ := strconv.ParseInt(text, 10, 64) // anything else counts as the first
	return epoch
}

func (s Site) precedes(later Site) bool {
	return s.Cluster() == later.Cluster() && s.epoch() < later.epoch()
}

// upTo returns the backups of a site, and then those of its cluster's earlier epochs, the latest first.
func (c Catalog) upTo(s Site) []Backup {
	all := filter(c.Backups, func(b Backup) bool { return b.Site == s || b.Site.precedes(s) })
	slices.SortStableFunc(all, func(a, b Backup) int { return cmp.Compare(b.Site.epoch(), a.Site.epoch()) })
	return all
}

// LastCopies returns the newest of some backups of one site for each part that would have no intact backup without
// them, in that epoch or a later one.
func (c Catalog) LastCopies(doomed []Backup) []Backup {
	ids := map[string]bool{}
	for _, b := range doomed {
		ids[b.ID] = true
	}
	left := filter(c.Backups, func(b Backup) bool { return isIntact(b) && !ids[b.ID] })
	return filter(Catalog{Backups: filter(doomed, isIntact)}.Newest().Backups, func(b Backup) bool {
		return !slices.ContainsFunc(left, func(other Backup) bool {
			samePart := other.Of == b.Of && other.UID == b.UID
			return samePart && (b.Site == other.Site || b.Site.precedes(other.Site))
		})
	})
}
