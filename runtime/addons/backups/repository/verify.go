package repository

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"warren.io/warren/runtime/addons/backups/target"
)

// Verify reads all that backups need, each pack once, and returns the objects that are missing or damaged.
// A damaged object affects no backup if the damage is in blocks that none of them uses.
// A backup that is pruned meanwhile is skipped. An error means that the check could not be completed.
func (r *Repository) Verify(ctx context.Context, backups ...Backup) ([]Damage, error) {
	checked := map[pack]packCheck{}
	byObject := map[string]Damage{}
	for _, b := range backups {
		f, err := r.folder(b.Series, b.upload.key)
		if err != nil {
			return nil, err
		}
		found, err := f.verify(ctx, b, checked)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 && f.isPruned(ctx, b) {
			continue
		}
		for name, d := range found {
			d.Backups = append(byObject[name].Backups, d.Backups...)
			byObject[name] = d
		}
	}
	byName := func(a, b Damage) int { return strings.Compare(a.Object, b.Object) }
	return slices.SortedFunc(maps.Values(byObject), byName), nil
}

// isPruned tells a backup that retention has removed from one that was lost with all others.
func (f *folder) isPruned(ctx context.Context, b Backup) bool {
	c, err := f.list(ctx, rootsFolder)
	return err == nil && !c.has(b.upload, manifestSuffix) && len(c.uploads(manifestSuffix)) > 0
}

// verify returns the damage to the objects of one backup, by their names.
func (f *folder) verify(ctx context.Context, b Backup, checked map[pack]packCheck) (map[string]Damage, error) {
	found := map[string]Damage{}
	affects := func(err error) error {
		if d, ok := errors.AsType[*Damage](err); ok {
			found[d.Object] = Damage{d.Object, d.Err, []Backup{b}}
			return nil
		}
		return err
	}
	m, err := f.readManifest(ctx, b.upload)
	if err != nil {
		return found, affects(err)
	}
	checks := make([]packCheck, len(m.Packs))
	err = forEach(ctx, workers(), m.Packs.all(), func(ctx context.Context, i int, p pack) (err error) {
		var known bool
		if checks[i], known = checked[p]; known {
			return nil
		}
		checks[i].blocks, err = f.checkPack(ctx, p)
		if errors.As(err, &checks[i].damage) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for i, c := range checks {
		checked[m.Packs[i].Value()] = c
		if c.damage != nil {
			found[c.damage.Object] = *c.damage
		}
	}
	o, err := f.readTree(ctx, b.upload, m)
	if err != nil {
		return found, affects(err)
	}
	for _, e := range o.extents() {
		if c := checked[o.packs[e.pack]]; c.hits(e) {
			found[c.damage.Object] = Damage{c.damage.Object, c.damage.Err, []Backup{b}}
		}
	}
	return found, nil
}

// packCheck is the result of reading a pack.
type packCheck struct {
	damage *Damage
	blocks []uint32 // the damaged ones, if the others can be read
}

func (c packCheck) hits(e extent) bool {
	inExtent := func(n uint32) bool { return n >= e.first && n-e.first < e.count }
	return c.damage != nil && (c.blocks == nil || slices.ContainsFunc(c.blocks, inExtent))
}

func (f *folder) checkPack(ctx context.Context, p pack) (bad []uint32, err error) {
	data, err := f.get(ctx, f.pack(p), 0, int64(p.size))
	if err != nil {
		return nil, err
	}
	x, err := f.openIndex(p, data[p.indexOffset():])
	if err != nil {
		return nil, err
	}
	key := f.key.hashKey()
	opener := new(blockOpener)
	for n := range p.blocks {
		if block, err := opener.open(x, n, data, 0); err != nil || key.Sum(block) != x.hashes[n] {
			bad = append(bad, n)
		}
	}
	if bad != nil {
		return bad, damaged(x.object)
	}
	return nil, nil
}

// MarkDamaged records damage on the target. Listings then show it, and the next backup sends the data again.
// It also takes the Object of an Unreadable.
func (r *Repository) MarkDamaged(ctx context.Context, damage []Damage) error {
	for _, d := range damage {
		if err := markDamaged(ctx, r.target, d); err != nil {
			return err
		}
	}
	return nil
}

func markDamaged(ctx context.Context, t target.Target, d Damage) error {
	s, ok := seriesOf(d.Object)
	if !ok {
		return fmt.Errorf("%s is not an object of a backup", d.Object)
	}
	if errors.Is(d.Err, errMissing) {
		return nil // listings show that, and it may come back
	}
	name := strings.TrimSuffix(path.Base(d.Object), manifestSuffix)
	return t.Put(ctx, s.Prefix()+rootsFolder+name+damageSuffix, markerContent)
}
