package volumes

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/volumebackup"
)

// TargetFlags returns the flags with which a user opens a backup target, and chooses among its backups.
func TargetFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "credentials-file", Usage: "read the login for S3 or SFTP from this `FILE` (default: variables, and ~/.ssh)"},
		&cli.StringFlag{Name: "site", Usage: "only backups of this `SITE`, if the target has several"},
		&cli.StringFlag{Name: "at", Usage: "no backup that is newer than this `TIME`, like 2026-01-02T15:04, or 2h for an age"},
		&cli.StringFlag{Name: "backup", Usage: "only the backup with this `ID`"},
	}
}

// RefuseTargetFlags returns an error if one of TargetFlags is set for something else than a target.
func RefuseTargetFlags(c *cli.Context) error {
	for _, f := range TargetFlags() {
		if name := f.Names()[0]; c.IsSet(name) {
			return ctl.Usagef("--%s works only with a backup target, not with files or snapshots", name)
		}
	}
	return nil
}

// ReadChoice reads TargetFlags.
func ReadChoice(p *ctl.Program, c *cli.Context, of restore.Subject) (restore.Choice, error) {
	choice := restore.Choice{Site: c.String("site"), Of: of, ID: c.String("backup")}
	if c.IsSet("backup") && choice.ID == "" { // an unset variable must not select all
		return choice, ctl.Usagef("--backup is empty")
	}
	if c.IsSet("at") {
		if err := choice.SetTime(c.String("at"), p.Now()); err != nil {
			return choice, ctl.Usagef("--at %v", err)
		}
	}
	return choice, nil
}

// OpenTarget opens a backup target from this machine, and lists the backups of a subject, or with "" all.
func OpenTarget(p *ctl.Program, c *cli.Context, url string, of restore.Subject) (*restore.Source, restore.Catalog, error) {
	return OpenTargetWith(p, c, url, func(t *restore.Source, ctx context.Context) (restore.Catalog, error) { return t.List(ctx, of) })
}

// Lister lists backups on a target.
type Lister func(*restore.Source, context.Context) (restore.Catalog, error)

// OpenTargetWith is like OpenTarget, with another way to list the backups.
func OpenTargetWith(p *ctl.Program, c *cli.Context, url string, list Lister) (*restore.Source, restore.Catalog, error) {
	passphrases, err := encryption.Passphrases(c.String("passphrase-file"), p.Getenv)
	if err != nil {
		return nil, restore.Catalog{}, ctl.PassphraseError(err)
	}
	t, err := restore.OpenIn(p.Getenv, url, c.String("credentials-file"), passphrases)
	if err != nil {
		return nil, restore.Catalog{}, err
	}
	catalog, err := list(t, c.Context)
	if err != nil {
		return nil, catalog, errors.Join(err, t.Close())
	}
	return t, catalog, nil
}

// SelectBackups returns the backups that match, and warns of unreadable ones that might.
func SelectBackups(p *ctl.Program, all restore.Catalog, choice restore.Choice) (restore.Catalog, error) {
	selected, err := all.Select(choice)
	if err == nil {
		for _, warning := range selected.Warnings() {
			p.Note("warning: %s", warning)
		}
	}
	return selected, err
}

const targetPrefix = "backuptarget/"

// backupTargetIn returns the BackupTarget that --from names, or "". A file of that name comes first.
func backupTargetIn(ctx context.Context, s *client.Store, from string) string {
	name, explicit := strings.CutPrefix(from, targetPrefix)
	if _, err := os.Stat(from); err == nil || meta.CheckName(name) != "" {
		return ""
	}
	if _, err := s.Get(ctx, meta.Key{Kind: v1.BackupTargetKind.Name, Name: name}); err != nil && !explicit {
		return ""
	}
	return name
}

func hasBackupFiles(dir string) bool {
	files, _ := filepath.Glob(filepath.Join(dir, "*"+volumebackup.Suffix))
	return len(files) > 0
}

func subjectOf(volume string) restore.Subject { return restore.Subject("volume/" + volume) }

func chooseBackup(p *ctl.Program, c *cli.Context, s *client.Store, all restore.Catalog, choice restore.Choice) (restore.Backup, error) {
	if o, err := s.Get(c.Context, resource.ClusterKey); err == nil { // without it the user is asked
		choice.Prefer(o.(*v1.Cluster))
	}
	if _, err := SelectBackups(p, all, choice); err != nil {
		return restore.Backup{}, err
	}
	b, err := all.Choose(choice)
	if err == nil && choice.FellBack(b) {
		p.Note("warning: this backup is from the earlier site %s; if that was a rehearsal, choose with --site", b.Site)
		if c.Bool("discard-current") { // a wrong guess could not be undone
			selected, _ := all.Select(choice) // has succeeded above
			err = selected.CheckOneSite()
		}
	}
	return b, err
}

func restorableOf(b restore.Backup, volume, target string) restorable {
	return restorable{
		about:  b.About(),
		name:   fmt.Sprintf("backup %s of %s on %s", b.ID, b.Made(), target),
		staged: stagedID(volume, []byte(b.ID)),
		size:   func() (volumebackup.Totals, error) { return b.Totals, nil },
	}
}

// restoreFromTarget has the node fetch the backup, with the credentials and the passphrase that the cluster has.
func restoreFromTarget(p *ctl.Program, c *cli.Context, s *client.Store, volume, name string) error {
	if c.IsSet("passphrase-file") || c.IsSet("credentials-file") {
		return ctl.Usagef("a BackupTarget has its own passphrase and credentials; to use others, write its URL in --from")
	}
	choice, err := ReadChoice(p, c, subjectOf(volume))
	if err != nil {
		return err
	}
	t, err := findTarget(c.Context, s, volume, c.String("node"), "")
	if err != nil {
		return err
	}
	ctx := client.WithNode(c.Context, t.node)
	list := func(volume string) (all restore.Catalog, err error) {
		list, err := s.Host.ListRestorable(ctx, &rpc.ListRestorableRequest{Target: name, Volume: volume})
		if err == nil {
			err = json.Unmarshal(list.GetJson(), &all)
		}
		return all, err
	}
	all, err := list(volume)
	if err != nil {
		return restoreError(volume, err)
	}
	noteOtherClusters(c.Context, p, s, name)
	b, others, err := chooseSet(p, c, s, volume, all, choice, list)
	if err != nil {
		return restoreError(volume, err)
	}
	return restoreEntries(p, c, s, t, b, others, func(b restore.Backup, t target) restorable {
		return fetchedByNode(p, client.WithNode(c.Context, t.node), s, name, t.volume.Metadata.Name, b)
	})
}

// fetchedByNode describes a backup of a volume on a BackupTarget.
func fetchedByNode(p *ctl.Program, ctx context.Context, s *client.Store, name, volume string, b restore.Backup) restorable {
	stage := func(staged string) (written int64, err error) {
		bar := &printer.Progress{Program: p, What: "restore"}
		defer bar.End()
		request := &rpc.StageRestoreRequest{Target: name, Volume: volume, Backup: b.ID, Staged: staged}
		err = s.Host.StageRestore(ctx, request, func(n int64) error {
			written = n
			bar.Show(n, " of "+v1.Size(meta.Bytes(b.Bytes)))
			return nil
		})
		return written, err
	}
	r := restorableOf(b, volume, targetPrefix+name)
	r.verify = func() error {
		_, err := stage("")
		return err
	}
	r.send = func() error { return resumeEntry(p, ctx, b, func() (int64, error) { return stage(r.staged) }) }
	return r
}

// chooseSet chooses among the backups for a volume, and adds those of the same moment that list finds for other volumes.
// It passes over sets that lack a volume.
func chooseSet(p *ctl.Program, c *cli.Context, s *client.Store, volume string, all restore.Catalog, choice restore.Choice,
	list func(volume string) (restore.Catalog, error)) (b restore.Backup, others map[string]restore.Backup, err error) {
	if c.Bool(aloneName) {
		b, err = chooseBackup(p, c, s, all, choice)
		return b, nil, err
	}
	var beside []restore.Backup
	for _, name := range all.CompanionsOf(subjectOf(volume)) {
		more, err := list(name)
		if err != nil {
			return b, nil, fmt.Errorf("volume %s, which was backed up with it: %w", name, err)
		}
		beside = append(beside, more.Backups...)
	}
	if choice.ID == "" {
		all = all.WithoutHalves(beside)
	}
	if b, err = chooseBackup(p, c, s, all, choice); err != nil {
		return b, nil, err
	}
	return b, b.OthersIn(beside), nil
}

// restoreEntries restores a backup on a target, with the others of its set.
func restoreEntries(p *ctl.Program, c *cli.Context, s *client.Store, t target, b restore.Backup, others map[string]restore.Backup,
	describe func(restore.Backup, target) restorable) error {
	return restoreWithCompanions(p, c, s, t, b.Of.Volume(), b.With, func(t target, isFirst bool) (restorable, error) {
		if isFirst {
			return describe(b, t), nil
		}
		other, exists := others[t.volume.Metadata.Name]
		switch {
		case !exists:
			return restorable{}, errNotInSet
		case other.Problem != "":
			return restorable{}, ctl.WithHint(fmt.Errorf("backup %s of %s, which belongs with it, cannot be read: %s", other.ID, other.Of, other.Problem),
				"an earlier backup, with --at or --backup")
		}
		return describe(other, t), nil
	})
}

// resumeEntry repeats a transfer that a restart of the node has interrupted. attempt returns how far it has come.
func resumeEntry(p *ctl.Program, ctx context.Context, b restore.Backup, attempt func() (position int64, err error)) error {
	var farthest int64
	err := retryTransfer(p, ctx, func() error {
		position, err := attempt()
		advanced := position > farthest
		farthest = max(farthest, position)
		return markProgress(err, advanced)
	})
	mayContinue := farthest > 0 && !errors.Is(err, host.ErrNoSpace) && !errors.Is(err, encryption.ErrDamaged)
	if err == nil || ctx.Err() != nil || !mayContinue {
		return err
	}
	// By then the site may have made a newer backup, which the command would choose.
	return ctl.WithHint(err, "after an interruption, the same command with --backup %s continues the transfer", b.ID)
}

// noteOtherClusters is for a machine that was set up empty, and has backed up its empty volume since.
func noteOtherClusters(ctx context.Context, p *ctl.Program, s *client.Store, target string) {
	all, _, _ := s.Only(v1.BackupSeriesKind.Name).List(ctx) // the restore does not depend on it
	for _, o := range all {
		if series := o.(*v1.BackupSeries); series.Spec.Target == target && health.OtherClusterFinding(series) != "" {
			p.Note("warning: this reads only this cluster's backups; those of others need the URL in --from")
			p.Note("warning: %s", ctl.Sanitize(health.OtherClusterFinding(series)))
		}
	}
}

// restoreFromURL reads the backup on this machine, so the cluster gets neither the credentials nor the passphrase.
func restoreFromURL(p *ctl.Program, c *cli.Context, s *client.Store, volume, url string) error {
	choice, err := ReadChoice(p, c, subjectOf(volume))
	if err != nil {
		return err
	}
	if choice.ID != "" { // which may be of another volume
		choice.Of = ""
	}
	if hasBackupFiles(url) {
		p.Note("warning: %s also has backup files, which are used only if --from names one", url)
	}
	source, all, err := OpenTarget(p, c, url, choice.Of)
	if err != nil {
		return restoreError(volume, err)
	}
	defer source.Close()
	b, others, err := chooseSet(p, c, s, volume, all, choice, func(volume string) (restore.Catalog, error) {
		return source.List(c.Context, subjectOf(volume))
	})
	if err != nil {
		return restoreError(volume, err)
	}
	if b.Of.Volume() == "" {
		return ctl.Usagef("backup %s is of the %s, not of a volume", b.ID, b.Of)
	}
	t, err := findTarget(c.Context, s, volume, c.String("node"), b.Node)
	if err != nil {
		return err
	}
	return restoreEntries(p, c, s, t, b, others, func(b restore.Backup, t target) restorable {
		ctx := client.WithNode(c.Context, t.node)
		if err := source.Hold(ctx, b); err != nil {
			p.Note("warning: %v", err)
		}
		r := restorableOf(b, t.volume.Metadata.Name, url)
		r.verify = func() error { return source.Rehearse(ctx, b) }
		r.send = func() error { return sendEntry(p, ctx, s, source, b, r.staged) }
		return r
	})
}

// sendEntry sends a backup in the format of a backup file, with a key that is used once.
func sendEntry(p *ctl.Program, ctx context.Context, s *client.Store, source *restore.Source, b restore.Backup, staged string) error {
	blocks, err := encryption.NewBlocks(rand.Text())
	if err != nil {
		return err
	}
	to := putRequest(staged, blocks, b.About())
	to.Head = slices.Concat(to.Head, b.WalkID()) // by which the node recognizes the data, whatever the key
	return resumeEntry(p, ctx, b, func() (int64, error) {
		var reached atomic.Int64 // about the number of the last block that was sent
		err := sendStream(p, ctx, s, "restore", to, func(w io.Writer, first uint32) error {
			reached.Store(int64(first))
			file := volumebackup.Source{About: b.About(), Blocks: blocks, First: first}
			_, err := file.WriteFrom(ctx, writeCounter{w, &reached}, func(sink volumebackup.Sink) error {
				return source.Walk(ctx, b, sink)
			})
			return err
		})
		return reached.Load(), err
	})
}

// writeCounter counts the calls of a writer.
type writeCounter struct {
	io.Writer
	calls *atomic.Int64
}

// Write implements io.Writer.
func (w writeCounter) Write(b []byte) (int, error) {
	w.calls.Add(1)
	return w.Writer.Write(b)
}

func putRequest(staged string, blocks *encryption.Blocks, about volumebackup.About) host.PutBackupRequest {
	return host.PutBackupRequest{Data: staged, Head: blocks.Header(), Key: blocks.Key(),
		Ancestors: append(strings.Fields(about.Ancestors), about.Source())}
}
