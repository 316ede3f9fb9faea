package volumes

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/volumebackup"
)

// restoreDirectory restores the newest backup in a directory: of one volume, or without a name of each whose data is gone. A volume
// that fails does not keep the others from being restored.
func restoreDirectory(p *ctl.Program, c *cli.Context, s *client.Store, name, dir string) error {
	passphrases, err := encryption.Passphrases(c.String("passphrase-file"), p.Getenv)
	if err != nil {
		return ctl.PassphraseError(err)
	}
	files, unreadable := volumebackup.ReadDirectory(dir, passphrases)
	newest := files.WithoutHalves().Newest(time.Now())
	if c.Bool(aloneName) {
		newest = files.Newest(time.Now())
	}
	if name != "" {
		maps.DeleteFunc(newest, func(volume string, _ volumebackup.Candidate) bool { return volume != name })
	}
	if len(newest) == 0 {
		return errors.Join(fmt.Errorf("volume restore: %s has no backup of %s", dir, strings.TrimSpace("a volume "+name)), unreadable)
	}
	failures, restored := []error{unreadable}, map[string]bool{}
	for _, volume := range slices.Sorted(maps.Keys(newest)) {
		if restored[volume] { // with another one
			continue
		}
		done, err := restoreIfGone(p, c, s, files, newest[volume], name != "" || c.Bool("replace"))
		for _, one := range done {
			restored[one] = true
		}
		failures = append(failures, err)
	}
	if name == "" {
		failures = append(failures, checkNoneLeftOut(p, c, s, dir, newest))
	}
	if err := errors.Join(failures...); err != nil || len(restored) > 0 {
		return err
	}
	return ctl.WithHint(errors.New("nothing was restored: all of these volumes have their data"), "--replace, to go back to the backups")
}

// rivalsError asks the user to choose between a backup and its rivals.
func rivalsError(b volumebackup.Candidate, cluster string, v *v1.Volume) error {
	var text strings.Builder
	for _, f := range append([]volumebackup.Candidate{b}, b.Rivals...) {
		about, of := f.Reader.About, "the current volume"
		if about.Cluster != cluster {
			of = "cluster " + about.Cluster
		} else if about.UID != v.Metadata.UID {
			of = "another volume of this cluster, " + about.VolumeID()
		}
		fmt.Fprintf(&text, "\n  %s, made %s, of %s", f.Path, about.Created.UTC().Format(time.RFC3339), of)
	}
	why := "there are backups of several volumes of this name, which may not have the same data; the newest of each"
	if b.Misdated {
		why = "some of its backups were dated by a wrong clock, so any of these may be the newest"
	}
	return fmt.Errorf("volume %s was not restored: %s:%s\n"+
		"choose one with warrenctl volume restore %[1]s --from FILE; warrenctl volume verify FILE shows how much it holds",
		v.Metadata.Name, why, text.String())
}

// restoreIfGone restores a backup unless its volume has data, and returns the volumes that it has restored.
func restoreIfGone(p *ctl.Program, c *cli.Context, s *client.Store, files volumebackup.Directory, b volumebackup.Candidate, replace bool) (
	[]string, error) {
	about, cluster := b.Reader.About, clusterID(c.Context, s)
	x, err := ReadSite(c.Context, s)
	if err != nil {
		return nil, err
	}
	wish := c.String("node")
	v := resource.Named(x.volumes, about.Volume)
	if v != nil && resource.Named(x.nodes, v.Status.Node) != nil && c.NArg() == 0 {
		wish = "" // --node is for those that have none
	}
	t, err := findTarget(c.Context, s, about.Volume, wish, about.Node)
	if err != nil {
		return nil, err
	}
	var has host.DataState
	if c.NArg() == 0 {
		if has, err = hasData(c, s, t); err != nil {
			return nil, restoreError(about.Volume, err)
		}
	}
	restored := func(f volumebackup.Candidate) bool { return wasRestored(c, s, t.volume, f.Path) }
	byName := fmt.Sprintf("warrenctl volume restore %s --from %s", about.Volume, b.Path)
	switch {
	case has.Exists && !replace && (restored(b) || slices.ContainsFunc(b.Rivals, restored)): // the user has chosen
	case len(b.Rivals) > 0:
		return nil, rivalsError(b, cluster, t.volume)
	case !replace && !has.Exists && health.StandbyIsReady(t.volume):
		return nil, ctl.WithHint(fmt.Errorf("volume %s was not restored: its standby has a copy, which may be newer", about.Volume),
			"warrenctl volume promote %s; or %s", about.Volume, byName)
	case replace || !has.Exists:
		return restoreCandidate(p, c, s, t, files, b, replace)
	case has.StartedEmpty.After(about.Created):
		return nil, ctl.WithHint(fmt.Errorf("volume %s was not restored: it started empty after %s was made", about.Volume, b.Path), "%s",
			byName)
	case t.volume.Metadata.UID != about.UID || cluster != about.Cluster:
		return nil, ctl.WithHint(fmt.Errorf("volume %s was not restored: it has data, but not necessarily that of %s", about.Volume, b.Path),
			"%s", byName)
	}
	p.Printf("volume/%s unchanged: it has its data\n", about.Volume)
	return nil, nil
}

// restoreCandidate restores a backup in a directory with the others of its set, and returns their volumes. Without replace,
// none of these may have data.
func restoreCandidate(p *ctl.Program, c *cli.Context, s *client.Store, t target, files volumebackup.Directory, b volumebackup.Candidate,
	replace bool) (volumes []string, err error) {
	f, err := os.Open(b.Path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	volumes = []string{t.volume.Metadata.Name}
	err = restoreFiles(p, c, s, t, backupFile{f, b.Reader, b.Path}, func(other target) (backupFile, error) {
		name := other.volume.Metadata.Name
		if !replace {
			if has, err := hasData(c, s, other); err != nil {
				return backupFile{}, err
			} else if has.Exists {
				return backupFile{}, ctl.WithHint(fmt.Errorf("it belongs with volume %s, which has newer data than the backup", name),
					"warrenctl volume restore %s --from %s, which restores both", volumes[0], b.Path)
			}
		}
		volumes = append(volumes, name)
		return openInSet(files, name, b.Reader.About.Set)
	})
	if err != nil {
		return nil, err
	}
	return volumes, nil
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

// hasData asks the nodes, since after a recovery the status of a volume is as old as the backup of the cluster. If it has no data, then
// data of its name that no volume uses is an unusedDataError.
func hasData(c *cli.Context, s *client.Store, t target) (has host.DataState, err error) {
	v := t.volume
	id := v1.DataID(v.Metadata.Name, v.Metadata.UID)
	if v.Status.Node == t.node {
		if has, err = s.Host.HasData(client.WithNode(c.Context, t.node), id); err != nil || has.Exists {
			return has, err
		}
	}
	places := ctl.Collect(v1.IndexKept(t.site.nodes, t.site.volumes)[v.Metadata.Name], v1.KeptCopy.Place)
	for _, n := range t.site.nodes {
		if n.Status.State != v1.NodeReady {
			continue
		}
		// A node that is lost counts as Ready for some seconds after a recovery, so an error means no data.
		there, _ := s.Host.HasData(client.WithNode(c.Context, n.Metadata.Name), id)
		if there.Exists {
			there.Others = append(there.Others, id)
		}
		for _, other := range there.Others {
			places = append(places, v1.KeptCopy{KeptData: v1.KeptData{ID: other}, Node: n}.Place())
		}
	}
	if slices.Sort(places); len(places) > 0 {
		return has, unusedDataError{v.Metadata.Name, slices.Compact(places)}
	}
	return has, nil
}

// unusedDataError says where the data of a volume may be.
type unusedDataError struct {
	volume string
	places []string
}

// Error implements error.
func (e unusedDataError) Error() string {
	return fmt.Sprintf("a former volume %s has left data that may be newer than any backup: %s; warrenctl volume adopt %[1]s DATA takes it over, "+
		"and warrenctl volume restore %[1]s --from FILE restores a backup anyway", e.volume, strings.Join(e.places, ", "))
}

// checkNoneLeftOut returns an error for each volume whose data is gone and of which the directory has no backup.
func checkNoneLeftOut(p *ctl.Program, c *cli.Context, s *client.Store, dir string, backups map[string]volumebackup.Candidate) error {
	x, err := ReadSite(c.Context, s)
	for _, v := range x.volumes {
		name, node := v.Metadata.Name, resource.Named(x.nodes, v.Status.Node)
		if _, ok := backups[name]; ok || !v.Status.Made || !v.Metadata.Deleted.IsZero() {
			continue
		}
		has, unknown := host.DataState{}, error(nil)
		if node != nil {
			has, unknown = hasData(c, s, target{site: x, volume: v, exists: true, node: v.Status.Node})
		}
		if errors.As(unknown, &unusedDataError{}) {
			err = errors.Join(err, restoreError(name, unknown))
		} else if unknown != nil {
			p.Note("warning: %s has no backup of volume %s, whose node does not report whether it has the data: %v", dir, name, unknown)
		} else if !has.Exists {
			err = errors.Join(err, fmt.Errorf("the data of volume %s is gone, and %s has no backup of it; warrenctl volume reset %[1]s starts it empty", name, dir))
		}
	}
	return err
}
