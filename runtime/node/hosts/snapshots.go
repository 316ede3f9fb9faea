package hosts

import (
	"context"
	"errors"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/ties"
	"warren.io/warren/runtime/store"
)

// withCompanions returns snapshots of a volume on this node that include the volumes that belong with it. Each call of
// the API ends here, whichever client has made it.
func (h *Hosts) withCompanions(ctx context.Context, v *v1.Volume, alone host.Snapshots) (host.Snapshots, error) {
	var unread error
	others := ties.OtherIDs(ties.Together(v, func(name string) (*v1.Volume, bool) {
		o, err := h.Store.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: name})
		if !errors.Is(err, store.ErrNotFound) {
			unread = errors.Join(unread, err)
		}
		other, isVolume := o.(*v1.Volume)
		return other, isVolume && err == nil
	}), v)
	if unread != nil || len(others) == 0 {
		return alone, unread
	}
	sets, err := h.Local()
	return snapshotSets{alone, sets, others}, err
}

// snapshotSets is host.Snapshots for a volume and the others that belong with it.
type snapshotSets struct {
	host.Snapshots
	sets   host.SnapshotSets
	others []string
}

func (s snapshotSets) with(id string) []string { return append([]string{id}, s.others...) }

func first(all []host.Snapshot, err error) (host.Snapshot, error) {
	if err != nil {
		return host.Snapshot{}, err
	}
	return all[0], nil
}

// Snapshot implements host.Snapshots.
func (s snapshotSets) Snapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	return first(s.sets.SnapshotTogether(ctx, s.with(id), name, progress))
}

// RestoreSnapshot implements host.Snapshots. The result names all others, also those whose data was lost.
func (s snapshotSets) RestoreSnapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	aside, err := first(s.sets.RestoreTogether(ctx, s.with(id), name, progress))
	aside.With = s.others
	return aside, err
}

// RemoveSnapshot implements host.Snapshots.
func (s snapshotSets) RemoveSnapshot(ctx context.Context, id, name string) error {
	return s.sets.RemoveTogether(ctx, s.with(id), name)
}
