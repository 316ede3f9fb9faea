package pool

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/store/durable"
)

// step is a part of a migration. The node may die after any of them.
type step func() error

// NeedsMigration reports whether Migrate would move the volumes.
func (p Pool) NeedsMigration(size meta.Bytes) bool {
	return p.needsCreation(size) || size == Off && p.Available() || p.replacesAutomatic(size)
}

// replacesAutomatic reports whether the automatic pool has to go. Its volumes first return to the plain directory.
func (p Pool) replacesAutomatic(size meta.Bytes) bool {
	return (size == Off || p.needsCreation(size)) && p.Automatic().Size() > 0
}

func (p Pool) dissolveAutomatic(ctx context.Context, size meta.Bytes, log logr.Logger) error {
	if err := volumes.MountPool(ctx, p.dataDir); err != nil {
		return err
	}
	if err := p.checkDissolution(size); err != nil {
		return err
	}
	log.Info("moving the volumes out of the automatic pool")
	return volumes.DissolvePool(ctx, p.dataDir)
}

// Migrate moves the volumes into a new pool, or with Off out of one that is available. If it fails or is interrupted,
// all volumes are whole and in one place. Nothing else in this process may use them meanwhile.
func (p Pool) Migrate(ctx context.Context, size meta.Bytes, log logr.Logger) error {
	if p.replacesAutomatic(size) {
		if err := p.dissolveAutomatic(ctx, size, log); err != nil {
			return fmt.Errorf("cannot move the volumes out of the automatic pool: %w", err)
		}
	}
	if err := p.cleanUp(); err != nil || !p.NeedsMigration(size) {
		return err
	}
	steps, what := p.stepsIn(ctx, size), "the volumes into a pool of "+size.String()
	if size == Off {
		steps, what = p.stepsOut(ctx), "the volumes out of their pool"
	}
	if err := p.Check(size); err != nil {
		return fmt.Errorf("cannot move %s: %w", what, err)
	}
	log.Info("moving "+what, "image", p.Image())
	for _, do := range steps {
		if err := do(); err != nil {
			return errors.Join(fmt.Errorf("cannot move %s: %w", what, err), p.cleanUp())
		}
	}
	log.Info("moved " + what)
	return p.cleanUp()
}

func (p Pool) stepsIn(ctx context.Context, size meta.Bytes) []step {
	return []step{
		p.stageLink,
		func() error { return p.xfs().Create(size) },
		func() error { return p.xfs().Mount(ctx, true) },
		func() error { return p.xfs().Grow(size) },
		func() error { return volumes.CopyAll(ctx, p.volumes(), p.content()) },
		p.exchange,
	}
}

func (p Pool) stepsOut(ctx context.Context) []step {
	return []step{
		func() error { return volumes.CopyAll(ctx, p.content(), p.staged()) },
		p.exchange,
	}
}

// stageLink comes before the image, which the staged link marks as disposable.
func (p Pool) stageLink() error {
	if _, err := os.Lstat(p.Image()); !errors.Is(err, os.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s is in the way", p.Image()), err)
	}
	if err := errors.Join(os.MkdirAll(p.volumes(), 0o700), os.MkdirAll(p.dir(), 0o700)); err != nil {
		return err
	}
	return errors.Join(os.Symlink(linkTarget, p.staged()), p.syncNames())
}

// exchange commits a migration: the directory and the link change places.
func (p Pool) exchange() error {
	// containerd may have been starting a task for the previous process.
	if err := checkMovable(p.volumes()); err != nil {
		return err
	}
	return unix.Renameat2(unix.AT_FDCWD, p.staged(), unix.AT_FDCWD, p.volumes(), unix.RENAME_EXCHANGE)
}

func (p Pool) syncNames() error {
	return errors.Join(durable.SyncDir(p.dir()), durable.SyncDir(p.dataDir))
}

// cleanUp removes the staged side of a migration, which is either unfinished or replaced.
func (p Pool) cleanUp() error {
	if _, err := os.Lstat(p.staged()); err != nil {
		return nil
	}
	err := p.syncNames() // a power cut must not undo the exchange once a side is gone
	switch {
	case err != nil:
	case p.Available():
		err = os.RemoveAll(p.staged())
	case isPoolLink(p.staged()) && !isPoolLink(p.volumes()):
		err = p.discard()
	}
	if err != nil {
		return fmt.Errorf("remove the unused copy of the volumes in %s: %w", p.dir(), err)
	}
	return nil
}

// discard removes the image before the staged link, without which it would count as the pool.
func (p Pool) discard() error {
	if err := p.xfs().Unmount(); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(p.Image()), p.syncNames()); err != nil {
		return err
	}
	return os.RemoveAll(p.dir())
}
