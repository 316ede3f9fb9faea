package mounts

import (
	"errors"
	"os"
	"path/filepath"

	cfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/overlays"
)

// A replica that has changed a writable Secret or Config keeps its changes when a volume that follows the same files
// takes the place of that mount.

func keyOf(t host.Task, m *v1.Mount) string { return overlays.Key(t.Service, t.Slot, m.Target()) }

func (mk *Maker) hasChangesAt(t host.Task, m *v1.Mount) bool {
	return m.ArchiveImage == "" && mk.Overlays().MayHaveChanges(keyOf(t, m))
}

// fillWithChanges copies what the replica would have seen in its writable mount.
func (mk *Maker) fillWithChanges(t host.Task, m *v1.Mount, usr specs.User, dir string) error {
	store, report := mk.overlaysFor(t.Name)
	defer report()
	lower, err := os.MkdirTemp(mk.Sources.Path(t.Name), "lower")
	if err != nil {
		return err
	}
	files := filepath.Join(lower, overlays.Top)
	if err := errors.Join(store.Release(t.Name), os.Mkdir(files, 0o700)); err != nil {
		return err
	}
	if err := mk.extract(t, m, usr, files); err != nil {
		return err
	}
	merged, err := store.Mount(t.Name, keyOf(t, m), lower)
	if err != nil {
		return err
	}
	return errors.Join(cfs.CopyDir(dir, merged), store.Release(t.Name))
}

// retireChanges keeps a reset of the volume from bringing the changes back. Versions that they have replaced stay.
func (mk *Maker) retireChanges(t host.Task, m *v1.Mount) error {
	if !mk.hasChangesAt(t, m) {
		return nil
	}
	return mk.Overlays().Discard(keyOf(t, m))
}
