package repository

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"warren.io/warren/runtime/addons/backups/target"
)

// Archived reports whether a backup is complete, but cannot be read until the provider restores its objects.
func (b Backup) Archived() bool { return errors.Is(b.Problem, target.ErrArchived) }

func (b Backup) isComplete() bool { return b.Problem == nil || b.Archived() }

func (c *contents) isArchived(p pack) bool { return c.packs[p].Cold && !c.thawed }

func (c *contents) needsArchive(u upload, m *manifest) bool {
	coldManifest := c.roots[u.String()+manifestSuffix].Cold
	return coldManifest && !c.thawed || slices.ContainsFunc(m.Packs.all(), c.isArchived)
}

// isThawed reports whether there are cold objects that can be read. The oldest and the newest stand for all.
func (f *folder) isThawed(ctx context.Context, c *contents) (bool, error) {
	all := slices.AppendSeq(slices.Collect(maps.Values(c.packs)), maps.Values(c.roots))
	cold := slices.DeleteFunc(all, func(o target.Object) bool { return !o.Cold })
	if len(cold) == 0 {
		return false, nil
	}
	byTime := func(a, b target.Object) int {
		return cmp.Or(a.Modified.Compare(b.Modified), cmp.Compare(a.Name, b.Name))
	}
	for _, o := range []target.Object{slices.MinFunc(cold, byTime), slices.MaxFunc(cold, byTime)} {
		switch _, err := f.target.Get(ctx, o.Name, 0, 1); {
		case errors.Is(err, target.ErrArchived):
			return false, nil
		case errors.Is(err, target.ErrNotFound):
			return false, errConflict
		case err != nil:
			return false, err
		}
	}
	return true, nil
}
