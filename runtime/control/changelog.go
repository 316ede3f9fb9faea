package control

import (
	"slices"
	"sort"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// Cursor is a position in the changes that an engine has seen. The zero value is before all of them.
type Cursor struct {
	list     int // the list after which it began
	revision store.Revision
}

// changelog knows which objects changed last, by kind.
type changelog struct {
	list  int            // number of lists: changes between two lists are unknown
	from  store.Revision // of the last list
	kinds map[string]*changes
}

// changes are the last changes of a kind, oldest first.
type changes struct {
	from store.Revision // all later changes are known
	all  []change
}

type change struct {
	revision store.Revision
	name     string
}

// maxChanges is how many changes of a kind are kept.
const maxChanges = 4096

func (p *changelog) listed(rev store.Revision) {
	*p = changelog{list: p.list + 1, from: rev, kinds: map[string]*changes{}}
}

func (p *changelog) add(b store.Batch) {
	for _, c := range b.Changes {
		k := p.kinds[c.Key.Kind]
		if k == nil {
			k = &changes{from: p.from}
			p.kinds[c.Key.Kind] = k
		}
		if k.all = append(k.all, change{b.Revision, c.Key.Name}); len(k.all) > 2*maxChanges {
			old := len(k.all) - maxChanges
			k.from, k.all = k.all[old-1].revision, slices.Clone(k.all[old:])
		}
	}
}

// Cursor returns the position of the transaction's snapshot.
func (tx *Tx) Cursor() Cursor {
	if tx.changes == nil {
		return Cursor{}
	}
	return Cursor{tx.changes.list, tx.snap.Revision}
}

// ChangedSince returns the names of the objects of a kind that were written or deleted after a cursor, sorted. known is false if that
// is unknown, and any object may have changed: at first, after the store was listed again, or if it was too long ago.
func ChangedSince[R any, P meta.Ptr[R]](tx *Tx, since Cursor) (names []string, known bool) {
	kind := meta.KindOf[R, P]()
	tx.mustRead(kind)
	tx.dependent = tx.dependent || tx.pending.hasKind(kind)
	p := tx.changes
	if p == nil || p.list != since.list {
		return nil, false
	}
	k := p.kinds[kind]
	if k == nil {
		return nil, true
	}
	if since.revision < k.from {
		return nil, false
	}
	first := sort.Search(len(k.all), func(i int) bool { return k.all[i].revision > since.revision })
	for _, c := range k.all[first:] {
		names = append(names, c.name)
	}
	slices.Sort(names)
	return slices.Compact(names), true
}
