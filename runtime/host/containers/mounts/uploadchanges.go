package mounts

import (
	"errors"
	"os"
	"path/filepath"

	cfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/overlays"
)

// A replica that has changed a writable Secret or Config keeps its changes when a volume that follows the same files
// takes the place of that mount. The originals stay, for a rollback.

func keyOf(t host.Task, m *v1.Mount) string { return overlays.Key(t.Service, t.Slot, m.Target()) }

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
	if store.IsMounted(keyOf(t, m)) { // its task could write on, and put links in the way of the copy
		return errors.New("an earlier task still has the files that it has changed")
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
