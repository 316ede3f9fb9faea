package restore

import "slices"

// CompanionsOf returns the names of the volumes that any backup of a subject was made together with.
func (c Catalog) CompanionsOf(of Subject) (names []string) {
	for _, b := range filter(c.Backups, Choice{Of: of}.matches) {
		names = append(names, b.With...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// OthersIn returns those of some backups that are in the set of b, by the name of the volume. It prefers intact ones.
func (b Backup) OthersIn(all []Backup) map[string]Backup {
	others := map[string]Backup{}
	for _, other := range all {
		volume := other.Of.Volume()
		isInSet := other.Set == b.Set && other.Site == b.Site && slices.Contains(b.With, volume)
		if had, has := others[volume]; isInSet && (!has || !isIntact(had)) {
			others[volume] = other
		}
	}
	return others
}

// WithoutHalves leaves out the backups whose set lacks a volume in some others, unless nothing else is left.
func (c Catalog) WithoutHalves(others []Backup) Catalog {
	if whole := filter(c.Backups, func(b Backup) bool { return len(b.OthersIn(others)) == len(b.With) }); len(whole) > 0 {
		c.Backups = whole
	}
	return c
}
