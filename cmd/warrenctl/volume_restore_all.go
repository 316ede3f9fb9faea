package warrenctl

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/volumebackup"
)

// backupFile is a backup in a directory.
type backupFile struct {
	path   string
	reader *volumebackup.Reader // has read the header only
}

// restoreDirectory restores the newest backup in a directory: of one volume, or without a name of each whose data is gone. A volume
// that fails does not keep the others from being restored.
func restoreDirectory(p *program, c *cli.Context, s *client.Store, name, dir string) error {
	passphrases, err := encryption.Passphrases(c.String("passphrase-file"), p.getenv)
	if err != nil {
		return passphraseError(err)
	}
	newest, unreadable := newestBackups(dir, clusterID(c.Context, s), passphrases)
	if name != "" {
		maps.DeleteFunc(newest, func(volume string, _ backupFile) bool { return volume != name })
	}
	if len(newest) == 0 {
		return errors.Join(fmt.Errorf("volume restore: %s has no backup of %s", dir, strings.TrimSpace("a volume "+name)), unreadable)
	}
	failures, restored := []error{unreadable}, false
	for _, volume := range slices.Sorted(maps.Keys(newest)) {
		done, err := restoreIfGone(p, c, s, newest[volume], name != "" || c.Bool("replace"))
		failures, restored = append(failures, err), restored || done
	}
	if name == "" {
		failures = append(failures, checkNoneLeftOut(p, c, s, dir, newest))
	}
	if err := errors.Join(failures...); err != nil || restored {
		return err
	}
	return withHint(errors.New("nothing was restored: all of these volumes have their data"), "--replace, to go back to the backups")
}

// newestBackups returns the newest backup of each volume in a directory, preferring those of one cluster. The error names the files
// that cannot be opened: any of them may be newer.
func newestBackups(dir, cluster string, passphrases []string) (map[string]backupFile, error) {
	entries, err := os.ReadDir(dir)
	newest, problems := map[string]backupFile{}, []error{err}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		r, err := readBackupHeader(path, passphrases)
		if errors.Is(err, encryption.ErrNotSealed) && !strings.HasSuffix(path, volumebackup.Suffix) { // such as the backup of the cluster
			continue
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s was left out: %w", path, err))
			continue
		}
		old, seen := newest[r.About.Volume]
		if !seen || isBetterBackup(r.About, old.reader.About, cluster) {
			newest[r.About.Volume] = backupFile{path, r}
		}
	}
	return newest, errors.Join(problems...)
}

func readBackupHeader(path string, passphrases []string) (*volumebackup.Reader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return volumebackup.Open(f, passphrases...)
}

func isBetterBackup(a, b volumebackup.About, cluster string) bool {
	switch {
	case (a.Cluster == cluster) != (b.Cluster == cluster):
		return a.Cluster == cluster
	case a.Created.Equal(b.Created):
		return a.Snapshot > b.Snapshot // whose names have milliseconds
	}
	return a.Created.After(b.Created)
}

// restoreIfGone restores a backup unless its volume has data, and reports whether it did.
func restoreIfGone(p *program, c *cli.Context, s *client.Store, b backupFile, replace bool) (bool, error) {
	about := b.reader.About
	x, err := readSite(c.Context, s)
	if err != nil {
		return false, err
	}
	wish := c.String("node")
	v := named(x.volumes, about.Volume)
	if v != nil && named(x.nodes, v.Status.Node) != nil && c.NArg() == 0 {
		wish = "" // --node is for those that have none
	}
	t, err := findTarget(c.Context, s, about.Volume, wish, about.Node)
	if err != nil {
		return false, err
	}
	if !replace {
		switch has, err := hasData(c, s, t); {
		case err != nil:
			return false, restoreError(about.Volume, err)
		case has.StartedEmpty.After(about.Created):
			return false, withHint(fmt.Errorf("volume %s was not restored: it has started empty after %s was made", about.Volume, b.path),
				"warrenctl volume restore %s --from %s", about.Volume, b.path)
		case has.Exists && t.volume.Metadata.UID != about.UID && !wasRestored(c, s, t.volume, b.path):
			return false, withHint(fmt.Errorf("volume %s was not restored: it has data, but not necessarily that of %s", about.Volume, b.path),
				"warrenctl volume restore %s --from %s", about.Volume, b.path)
		case has.Exists:
			p.printf("volume/%s unchanged: it has its data\n", about.Volume)
			return false, nil
		}
	}
	f, err := os.Open(b.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	err = restoreVolumeBackup(p, c, s, t, f, b.reader, b.path)
	return err == nil, err
}

// wasRestored reports whether a file has been restored into a volume, as by an earlier run of the same command.
func wasRestored(c *cli.Context, s *client.Store, v *v1.Volume, file string) bool {
	all, _, _ := s.Only(v1.VolumeOperationKind.Name).List(c.Context) // without the list, the user is asked
	return slices.ContainsFunc(all, func(o meta.Object) bool {
		op, ok := o.(*v1.VolumeOperation)
		return ok && op.Spec.Type == v1.OperationRestore && op.Spec.Volume == v.Metadata.Name && op.Status.VolumeUID == v.Metadata.UID &&
			op.Status.Phase == v1.OperationSucceeded && op.Spec.File == file
	})
}

// hasData asks the nodes, since after a recovery the status of a volume is as old as the backup of the cluster. Data that the volume does
// not use, but that may be newer than a backup, is an error.
func hasData(c *cli.Context, s *client.Store, t target) (has host.DataState, err error) {
	v := t.volume
	if kept := v1.IndexKept(t.site.nodes, t.site.volumes).For(v); len(kept) > 0 {
		return has, withHint(fmt.Errorf("node %s keeps data of it, which may be newer than the backup: %s", kept[0].Node.Metadata.Name, kept[0].ID),
			"apply the volume to get that back, or name it to restore the backup")
	}
	id := v1.DataID(v.Metadata.Name, v.Metadata.UID)
	if v.Status.Node == t.node {
		if err := t.site.checkRelease(t.node); err != nil {
			return has, err
		}
		if has, err = s.Host.HasData(client.WithNode(c.Context, t.node), id); err != nil || has.Exists {
			return has, err
		}
	}
	for _, n := range t.site.nodes {
		name := n.Metadata.Name
		if !t.exists || name == v.Status.Node || n.Status.State != v1.NodeReady || !v1.KnowsSteps(n) {
			continue
		}
		// A node that is lost counts as Ready for some seconds after a recovery, so an error means no data.
		if there, _ := s.Host.HasData(client.WithNode(c.Context, name), id); there.Exists {
			return has, withHint(fmt.Errorf("node %s has its data %s, which may be newer than the backup: it may have moved there", name, id),
				"delete the volume and apply it with node: %s and adopt: %s; or name it to restore the backup", name, id)
		}
	}
	return has, nil
}

// checkNoneLeftOut returns an error for each volume whose data is gone and of which the directory has no backup.
func checkNoneLeftOut(p *program, c *cli.Context, s *client.Store, dir string, backups map[string]backupFile) error {
	x, err := readSite(c.Context, s)
	for _, v := range x.volumes {
		name, node := v.Metadata.Name, named(x.nodes, v.Status.Node)
		if _, ok := backups[name]; ok || !v.Status.Made || !v.Metadata.Deleted.IsZero() {
			continue
		}
		has, unknown := host.DataState{}, error(nil)
		if node != nil {
			has, unknown = hasData(c, s, target{site: x, volume: v, exists: true, node: v.Status.Node})
		}
		if unknown != nil {
			p.note("warning: %s has no backup of volume %s, whose node does not say whether it has the data: %v", dir, name, unknown)
		} else if !has.Exists {
			err = errors.Join(err, fmt.Errorf("the data of volume %s is gone, and %s has no backup of it; warrenctl volume reset %[1]s starts it empty", name, dir))
		}
	}
	return err
}
