package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/volumes"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/encryption"
)

// BackupCommand returns the verb backup.
func BackupCommand(p *ctl.Program) *cli.Command {
	pass := ctl.PassphraseFlag()
	return &cli.Command{
		Name: "backup", Usage: "create, verify and restore encrypted backups of the whole cluster", ArgsUsage: "create|run|list|verify|extract|restore|prune|rm ...",
		Subcommands: []*cli.Command{
			{Name: "create", Usage: "back up all resources and the cluster's keys", ArgsUsage: " ", Action: p.Action(createBackup),
				Description: "The file is encrypted with the passphrase and readable only by you (mode 0600). It holds all resources at one revision,\n" +
					"including the values of environment variables, and the keys in DATA_DIR/keys, but no images, logs or volumes. To\n" +
					"restore it, run `warren recover --from FILE`.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write to this `FILE` (default: warren-NODE-TIME.backup in the current directory)"}, pass,
				}},
			runBackupCommand(p),
			listBackupsCommand(p),
			{Name: "verify", Usage: "check that a backup file, or the backups on a target, can be restored",
				ArgsUsage: "FILE | URL [" + subjects + "]", Action: p.Action(verifyBackup),
				Description: "This decrypts the file, reads every resource, restores it into a temporary store and starts that store, as `warren recover`\n" +
					"does. On a target it reads all data, and records damage there, so that the site sends it again. It needs no node.",
				Flags: targetFlags()},
			extractBackupCommand(p),
			{Name: "restore", Usage: "make this machine a manager from a backup, like warren recover --from FILE", ArgsUsage: "FILE",
				Action: p.Action(restoreBackup),
				Description: "Stop warren on this machine first. Running tasks that the backup lists are adopted. No other manager of the cluster\n" +
					"may be running. Run this as root.",
				Flags: []cli.Flag{pass, &cli.BoolFlag{Name: "force", Usage: "replace the existing store and keys"},
					&cli.StringFlag{Name: "data-dir", Value: "/var/lib/warren", EnvVars: []string{"WARREN_DATA_DIR"}, Usage: "data directory of the node"},
					&cli.StringFlag{Name: "run-dir", Value: "/run/warren", EnvVars: []string{"WARREN_RUN_DIR"}, Usage: "run directory of the node"}}},
			pruneBackupsCommand(p),
			removeBackupsCommand(p),
		},
	}
}

func restoreBackup(p *ctl.Program, c *cli.Context) error {
	if c.Args().Len() != 1 {
		return ctl.WithHint(ctl.Usagef("missing backup file"), "warrenctl backup restore FILE")
	}
	if p.RecoverNode == nil {
		return ctl.WithHint(ctl.Usagef("this warrenctl does not include a node"),
			"warren recover --from FILE, on the machine that becomes the manager")
	}
	args := []string{"--from", c.Args().First(), "--data-dir", c.String("data-dir"), "--run-dir", c.String("run-dir")}
	if f := c.String("passphrase-file"); f != "" {
		args = append(args, "--passphrase-file", f)
	}
	if c.Bool("force") {
		args = append(args, "--force")
	}
	p.Note("warren recover %s", strings.Join(args, " "))
	if code := p.RecoverNode(args); code != 0 {
		return &ctl.ExitError{Code: code}
	}
	return nil
}

func createBackup(p *ctl.Program, c *cli.Context) error {
	if c.Args().Present() {
		return ctl.WithHint(ctl.Usagef("backup create takes no arguments"), "warrenctl backup create -o %s", c.Args().First())
	}
	if err := ctl.CheckKeepsPassphrase(c); err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	passphrase, err := encryption.NewPassphrase(c.String("passphrase-file"), p.Getenv)
	if err != nil {
		return ctl.PassphraseError(err)
	}
	var b *backup.Backup
	err = ctl.Pipe(func(to io.Writer) error { return s.Backup(c.Context, to) }, func(from io.Reader) (err error) {
		b, err = backup.Read(from) // to its end, so that no partial backup is saved
		return err
	})
	if err != nil {
		return fmt.Errorf("backup create: %w", err)
	}
	name := fmt.Sprintf("warren-%s-%s", b.Node, p.Now().UTC().Format("20060102T150405Z"))
	out, err := p.ClaimOutputOr(c.String("output"), name, ".backup")
	if err != nil {
		return err
	}
	defer out.Release()
	path := out.Path
	if err := b.Save(path, passphrase); err != nil {
		return err
	}
	p.Printf("%s\n", path)
	p.Note("%d resources at revision %d, %d keys; keep the passphrase elsewhere: without it the file is useless", len(b.Objects), b.Revision,
		len(b.Files))
	return nil
}

func verifyBackup(p *ctl.Program, c *cli.Context) error {
	if restore.IsURL(c.Args().First()) {
		return onTarget(openTarget.verify)(p, c)
	}
	// A name would not do: the API never returns the passphrase and the credentials of a BackupTarget.
	const useURL = "for a BackupTarget, give its URL from warrenctl get backuptargets: " +
		"warrenctl backup verify URL --passphrase-file FILE"
	if c.NArg() == 0 {
		return ctl.WithHint(ctl.Usagef("missing backup file"), "warrenctl backup verify FILE")
	}
	if c.NArg() > 1 {
		return ctl.WithHint(ctl.Usagef("name one backup file, or the URL of a target"), useURL)
	}
	path := c.Args().First()
	if _, err := os.Stat(path); err != nil {
		return ctl.WithHint(fmt.Errorf("backup verify: %w", err), useURL)
	}
	if err := volumes.RefuseTargetFlags(c); err != nil {
		return err
	}
	if c.IsSet("output") {
		return ctl.Usagef("-o works only with a backup target, not with a file")
	}
	passphrases, err := encryption.Passphrases(c.String("passphrase-file"), p.Getenv)
	if err != nil {
		return ctl.PassphraseError(err)
	}
	b, err := backup.Open(path, passphrases...)
	if err != nil {
		return ctl.WithDamageHint(err)
	}
	all, err := b.Decode(v1.Kinds)
	if err == nil && p.StartStore != nil {
		err = tryRestore(p, c.Context, b, all)
	}
	if err != nil {
		return fmt.Errorf("backup verify %s: %w", path, err)
	}
	printBackup(p, b, all)
	return nil
}

// tryRestore restores a backup into a temporary directory.
func tryRestore(p *ctl.Program, ctx context.Context, b *backup.Backup, all []meta.Object) error {
	dir, err := os.MkdirTemp("", "warren-verify-")
	if err != nil {
		return err
	}
	return errors.Join(p.StartStore(ctx, filepath.Join(dir, "etcd"), all, b.Revision), os.RemoveAll(dir))
}

func printBackup(p *ctl.Program, b *backup.Backup, all []meta.Object) {
	counts := map[string]int{}
	for _, o := range all {
		counts[o.Key().Kind]++
	}
	files := ctl.Collect(b.Files, func(f backup.File) string { return f.Name })
	slices.Sort(files)
	t := printer.Table{{"cluster", b.Cluster}, {"node", b.Node}, {"created", b.Created.UTC().Format(time.RFC3339)}, {"warren", b.Warren},
		{"revision", fmt.Sprint(b.Revision)}, {"keys", strings.Join(files, " ")}}
	for _, k := range meta.SortedKeys(counts) {
		t = append(t, []string{k, fmt.Sprint(counts[k])})
	}
	t.Print(p.Out)
	if p.StartStore == nil {
		p.Printf("ok: everything can be read; to test a restore as well, run this on a node\n")
		return
	}
	p.Printf("ok: restored into a temporary store and started\n")
}
