// Package repair rebuilds databases of containerd that a power cut or a worn card has damaged. containerd would end this process with a panic at each
// start. What the databases had is recovered from what is beside them: images from the content, running tasks from the directories of their shims and
// the run directory, and root file systems from the snapshotter.
package repair

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay"
	bolt "go.etcd.io/bbolt"

	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/store/boltfile"
)

// Store is the persistent directory of a containerd that does not run.
type Store struct {
	Root, Namespace string
	// Running returns the containers whose tasks run. End ends them all: their root file systems are lost.
	Running func() []containers.Container
	End     func() error
}

func (s Store) records() string {
	return filepath.Join(s.Root, "io.containerd.metadata.v1.bolt", "meta.db")
}
func (s Store) content() string { return filepath.Join(s.Root, "io.containerd.content.v1.content") }
func (s Store) blobDir() string { return filepath.Join(s.content(), "blobs") } // it does not exist before the first blob
func (s Store) snapshotter() string {
	return filepath.Join(s.Root, "io.containerd.snapshotter.v1."+images.Snapshotter)
}
func (s Store) layers() string { return filepath.Join(s.snapshotter(), "metadata.db") }

// Databases checks both databases and rebuilds damaged ones. It returns what was wrong, "" if nothing was. If it is killed, the next start repeats
// it.
func (s Store) Databases(ctx context.Context) (found string, err error) {
	records, err := damage(s.records(), s.blobDir())
	if err != nil {
		return "", err
	}
	layers, err := damage(s.layers(), filepath.Join(s.snapshotter(), "snapshots"))
	if err != nil || records == "" && layers == "" {
		return "", err
	}
	if layers != "" {
		if err := s.End(); err != nil {
			return "", fmt.Errorf("stop tasks whose files are lost: %w", err)
		}
	}
	if err := s.rebuild(namespaces.WithNamespace(ctx, s.Namespace), layers == ""); err != nil {
		return "", fmt.Errorf("recreate %s: %w", s.records(), err)
	}
	if layers != "" { // images are unpacked again; the database goes last, since its absence means that this is done
		err := os.RemoveAll(filepath.Join(s.snapshotter(), "snapshots"))
		if err == nil {
			err = os.Rename(s.layers(), s.layers()+boltfile.DamagedSuffix)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("set aside %s: %w", s.layers(), err)
		}
	}
	return records + layers, nil
}

// damage returns what is wrong with a database. A missing one is lost if there is anything that it should describe.
func damage(path, about string) (string, error) {
	if boltfile.IsMissing(path) {
		if left, _ := os.ReadDir(about); len(left) == 0 {
			return "", nil
		}
		return path + " is missing or empty. ", nil
	}
	err := boltfile.Check(path)
	if errors.Is(err, boltfile.ErrDamaged) {
		return fmt.Sprintf("%s: %v. ", path, err), nil
	}
	return "", err
}

// rebuild writes a new database of records and replaces the old one.
func (s Store) rebuild(ctx context.Context, withLayers bool) error {
	old, err := boltfile.Read(s.records())
	if err != nil {
		return err
	}
	fresh := s.records() + ".new"
	if err := errors.Join(os.MkdirAll(filepath.Dir(fresh), 0o711), os.MkdirAll(s.blobDir(), 0o755), os.RemoveAll(fresh)); err != nil {
		return err
	}
	files, err := bolt.Open(fresh, 0o644, &bolt.Options{NoSync: true, NoStatistics: true, NoFreelistSync: true})
	if err != nil {
		return err
	}
	b := &builder{Store: s}
	if b.backend, err = local.NewStore(s.content()); err == nil {
		b.db = metadata.NewDB(files, b.backend, nil)
		b.content = b.db.ContentStore()
		err = b.all(ctx, old, withLayers)
	}
	if err == nil {
		err = files.Sync()
	}
	if err := errors.Join(err, files.Close()); err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	return boltfile.Replace(s.records(), fresh)
}

// builder fills a new database.
type builder struct {
	Store
	db      *metadata.DB
	backend content.Store // has the files
	content content.Store // has the records of them
}

func (b *builder) all(ctx context.Context, old *boltfile.Bucket, withLayers bool) error {
	if err := b.db.Init(ctx); err != nil {
		return err
	}
	err := b.db.Update(func(tx *bolt.Tx) error { return metadata.NewNamespaceStore(tx).Create(ctx, b.Namespace, nil) })
	if err != nil {
		return err
	}
	if err := b.blobs(ctx); err != nil {
		return fmt.Errorf("content: %w", err)
	}
	var running []containers.Container
	if withLayers {
		running = b.Running()
		if err := b.snapshots(ctx); err != nil {
			return fmt.Errorf("root file systems: %w", err)
		}
	}
	if err := b.images(ctx, old, running); err != nil {
		return fmt.Errorf("images: %w", err)
	}
	store := metadata.NewContainerStore(b.db)
	for _, c := range running {
		if _, err := store.Create(ctx, c); err != nil {
			return fmt.Errorf("container %s: %w", c.ID, err)
		}
	}
	return nil
}

// snapshots adds records of all snapshots that the snapshotter has.
func (b *builder) snapshots(ctx context.Context) error {
	if _, err := os.Stat(b.layers()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	backend, err := overlay.NewSnapshotter(b.snapshotter())
	if err != nil {
		return err
	}
	var all []snapshots.Info
	err = backend.Walk(ctx, func(_ context.Context, i snapshots.Info) error {
		all = append(all, i)
		return nil
	})
	if err := errors.Join(err, backend.Close()); err != nil {
		return err
	}
	return b.db.Update(func(tx *bolt.Tx) error { return b.writeSnapshots(tx, all) })
}
