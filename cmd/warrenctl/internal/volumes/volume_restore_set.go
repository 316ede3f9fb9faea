package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/ties"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/volumebackup"
)

// errNotInSet means that a volume has no backup of the moment of another one.
var errNotInSet = errors.New("no backup of the same moment")

// companions returns the volumes that have to get the data of the same moment as this one. recorded are those with which
// it was backed up, for a cluster that does not know them yet; one that has gone its own way since keeps its data.
func (t target) companions(recorded []string) []string {
	names := ctl.Collect(ties.Belonging(t.volume, ties.Among(t.site.volumes)), nameOf)
	for _, name := range recorded {
		other := resource.Named(t.site.volumes, name)
		if hasParted := other != nil && t.hasCurrentData() && (target{volume: other}).hasCurrentData(); !hasParted {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == nameOf(t.volume) })
}

// restoreWithCompanions restores a backup of the volume named of, and the others of its set, which open finds.
func restoreWithCompanions(p *ctl.Program, c *cli.Context, s *client.Store, t target, of string, recorded []string,
	open func(t target, isFirst bool) (restorable, error)) error {
	name := nameOf(t.volume)
	first, err := open(t, true)
	if err != nil {
		return err
	}
	if of != name { // the others of its set are not meant
		recorded = nil
	}
	others := t.companions(recorded)
	if len(others) == 0 || c.Bool(aloneName) {
		return t.restore(p, c, s, first)
	}
	all := []transfer{{p, c, s, t, first}}
	for _, other := range others {
		next, err := findTarget(c.Context, s, other, t.node, "")
		b := restorable{}
		if err == nil && !slices.Contains(recorded, other) {
			err = errNotInSet
		} else if err == nil {
			b, err = open(next, false)
		}
		if errors.Is(err, errNotInSet) {
			return ctl.WithHint(restoreError(name, fmt.Errorf("it belongs with volume %s, which has %w as %s", other, err, first.name)),
				"another backup; or stop the service, and restore each volume with --%s", aloneName)
		}
		if err != nil {
			return restoreError(name, err)
		}
		all = append(all, transfer{p, c, s, next, b})
	}
	return restoreSet(all)
}

// restoreSet brings all backups to their node, and then has them put in place while no task runs.
func restoreSet(all []transfer) (err error) {
	p, c, s := all[0].p, all[0].c, all[0].s
	for _, t := range all {
		t.warn(p, c, s, t.backup)
		if c.Bool(discardFlag) { // the data of one must not go for a set of which another is damaged
			if err := t.backup.verify(); err != nil {
				return restoreError(nameOf(t.volume), ctl.WithDamageHint(fmt.Errorf("nothing was discarded: %w", err)))
			}
		}
	}
	var operations []*v1.VolumeOperation
	var writes []store.Op
	for _, t := range all {
		discarded, failure := t.stage()
		defer func() {
			if err != nil && discarded {
				t.noteDiscarded()
			}
		}()
		if failure != nil {
			return restoreError(nameOf(t.volume), failure)
		}
		op, with := t.withDataOf(t.backup).operation(t.backup.staged, t.backup.name)
		operations, writes = append(operations, op), append(writes, with...)
	}
	if err := replaceTogether(p, c, s, "restore", operations, writes); err != nil {
		return err
	}
	for _, t := range all {
		t.noteWishedNode(p)
		t.printRestored(p, t.backup)
	}
	noteLaterJobs(p, c.Context, s, nameOf(all[0].volume), all[0].backup.about.Created)
	return nil
}

// replaceTogether commits the operations of a set with other writes, and waits for them. verb is for errors.
func replaceTogether(p *ctl.Program, c *cli.Context, s *client.Store, verb string, set []*v1.VolumeOperation, writes []store.Op) error {
	names := ctl.Collect(set, func(op *v1.VolumeOperation) string { return op.Metadata.Name })
	for _, op := range set {
		op.Metadata.Annotate(ties.AnnotationRestoredWith, strings.Join(names, " "))
		writes = append(writes, store.CreateOp(op))
	}
	if _, err := s.Commit(c.Context, writes...); err != nil {
		return err
	}
	noteBusyTasks(p, c.Context, s, set[0].Spec.Volume)
	for _, op := range set {
		if err := (&operation{p, s, op}).awaitReplaced(c.Context, ctl.TimeoutOf(c)); err != nil {
			return fmt.Errorf("volume %s %s: %w", verb, op.Spec.Volume, err)
		}
	}
	return nil
}

// backupFile is an open backup of a volume.
type backupFile struct {
	io.ReadSeekCloser
	reader *volumebackup.Reader
	name   string
}

// restoreFiles restores a backup file, with the others of its set, which open finds.
func restoreFiles(p *ctl.Program, c *cli.Context, s *client.Store, t target, first backupFile, open func(target) (backupFile, error)) error {
	about := first.reader.About
	var opened []backupFile
	defer func() {
		for _, f := range opened {
			_ = f.Close() // it was only read
		}
	}()
	return restoreWithCompanions(p, c, s, t, about.Volume, about.Companions(), func(t target, isFirst bool) (_ restorable, err error) {
		f := first
		if !isFirst {
			if f, err = open(t); err != nil {
				return restorable{}, err
			}
			opened = append(opened, f)
		}
		return restorableFile(p, c, s, t, f.ReadSeekCloser, f.reader, f.name), nil
	})
}

// besideFile returns a function that opens the other backups of a file's set, which are in the same directory.
func besideFile(p *ctl.Program, c *cli.Context, first backupFile) func(target) (backupFile, error) {
	about := first.reader.About
	return func(t target) (backupFile, error) {
		if _, isRemote := first.ReadSeekCloser.(*remoteFile); isRemote {
			return openRemoteInSet(p, c, first, nameOf(t.volume))
		}
		passphrases, err := encryption.Passphrases(c.String("passphrase-file"), p.Getenv)
		if err != nil {
			return backupFile{}, ctl.PassphraseError(err)
		}
		files, _ := volumebackup.ReadDirectory(filepath.Dir(first.name), passphrases) // one that does not open is missing
		return openInSet(files, nameOf(t.volume), about.Set)
	}
}

func openInSet(files volumebackup.Directory, volume, set string) (backupFile, error) {
	b, exists := files.InSet(volume, set)
	if !exists {
		return backupFile{}, errNotInSet
	}
	f, err := os.Open(b.Path)
	return backupFile{f, b.Reader, b.Path}, err
}

// openRemoteInSet looks for a backup under the name that its node has given it, since a directory there cannot be listed.
func openRemoteInSet(p *ctl.Program, c *cli.Context, first backupFile, volume string) (backupFile, error) {
	about := first.reader.About
	with := strings.Fields(about.With)
	other := about
	other.Volume, other.UID = v1.ParseDataID(with[slices.Index(about.Companions(), volume)])
	dir, _ := path.Split(first.name)
	f, r, err := openVolumeBackup(p, c, dir+other.FileName())
	if err == nil && r.About.Set != about.Set {
		return backupFile{}, cmp.Or(f.Close(), errNotInSet)
	}
	if errors.Is(err, host.ErrNoFile) {
		err = errNotInSet
	}
	return backupFile{f, r, dir + other.FileName()}, err
}
