package volumes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/ties"
	"warren.io/warren/runtime/volumebackup"
)

// volumesToBackUp returns a volume with those that belong with it, unless the user wants it alone.
func volumesToBackUp(c *cli.Context, s *client.Store, v *v1.Volume) ([]*v1.Volume, error) {
	if c.Bool(aloneName) || len(ties.CompanionsOf(v)) == 0 {
		return []*v1.Volume{v}, nil
	}
	x, err := ReadSite(c.Context, s)
	return ties.Together(v, ties.Among(x.volumes)), err
}

// writeSet backs up several volumes from snapshots of one pause, each to a file of its own.
func (w *volumeBackup) writeSet(c *cli.Context, all []*v1.Volume) error {
	name := w.v.Metadata.Name
	if w.file != "" && !ctl.IsDir(w.file) {
		return ctl.WithHint(fmt.Errorf("volumes %s are written together, and a file holds only one of them", ctl.CommaList(all, nameOf)),
			"-o DIR, an existing directory, which gets a file for each; or --%s, for %s by itself", aloneName, name)
	}
	files := map[string]string{}
	write := func() error { return w.writeMembers(c.Context, all, files) }
	for _, v := range all { // each has its own record, and its own tasks to stop
		inner := write
		write = func() error {
			return duringBackup(w.p, c.Context, w.s, v, c.Bool("stop-tasks"), func() (string, error) {
				if err := inner(); err != nil || w.file == "" {
					return files[nameOf(v)], err
				}
				return filepath.Abs(files[nameOf(v)])
			})
		}
	}
	if err := write(); errors.Is(err, host.ErrNoSpace) {
		return ctl.WithHint(fmt.Errorf("volume backup %s: %w", name, err), "a BackupTarget, which needs no snapshots: warrenctl help backup")
	} else if err != nil {
		return fmt.Errorf("volume backup %s: %w", name, err)
	}
	for _, v := range all {
		w.p.Printf("%s\n", files[nameOf(v)])
	}
	w.p.Note("keep the passphrase elsewhere: without it the file is useless")
	return nil
}

// writeMembers adds where each backup is to files.
func (w *volumeBackup) writeMembers(ctx context.Context, all []*v1.Volume, files map[string]string) (err error) {
	name := w.v.Metadata.Name
	made, err := w.s.Host.Snapshot(ctx, name, volumebackup.SnapshotName(w.p.Now()), nil)
	if err != nil {
		return err
	}
	members := make([]volumeBackup, len(all))
	for i, v := range all {
		members[i] = *w
		members[i].v, members[i].snapshot, members[i].inSet = v, made.Name, true
	}
	defer func() {
		soon, cancel := context.WithTimeout(context.WithoutCancel(ctx), ctl.NodeTimeout)
		defer cancel()
		for _, m := range members { // no later command continues with them
			if files[nameOf(m.v)] == "" {
				m.removeSnapshot(soon)
			}
		}
	}()
	if !slices.Equal(slices.Sorted(slices.Values(made.With)), slices.Sorted(slices.Values(ties.OtherIDs(all, w.v)))) {
		return ctl.WithHint(fmt.Errorf("node %s has not made one snapshot of %s", w.v.Status.Node, ctl.CommaList(all, nameOf)),
			"again when all nodes run this release; or --%s, while the service is stopped", aloneName)
	}
	for _, m := range members {
		if m.file != "" {
			about := volumebackup.About{Cluster: m.cluster, Volume: nameOf(m.v), UID: m.v.Metadata.UID, Created: made.Made}
			m.file = filepath.Join(m.file, about.FileName())
		}
		where, err := m.write(ctx)
		if err != nil {
			return err
		}
		files[nameOf(m.v)] = where
	}
	return nil
}
