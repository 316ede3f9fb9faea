package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/volumes"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

const subjects = "state|images|volume/NAME"

func targetFlags(more ...cli.Flag) []cli.Flag {
	output := &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "print the result as json or yaml"}
	return slices.Concat(more, []cli.Flag{ctl.PassphraseFlag(), output}, volumes.TargetFlags())
}

func listBackupsCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the backups on a target", ArgsUsage: "URL [" + subjects + "] | TARGET",
		Description: "This shows the newest backup of each part of each site, or all backups of one part. It needs no node.\n" +
			"With the name of a BackupTarget, it shows what the cluster knows of the backups there.",
		Flags:  targetFlags(&cli.BoolFlag{Name: "all", Usage: "list the older backups, too"}),
		Action: p.Action(listBackups),
	}
}

// listBackups reads a URL, or asks the cluster about a BackupTarget. A directory of that name comes first.
func listBackups(p *ctl.Program, c *cli.Context) error {
	name := strings.TrimPrefix(c.Args().First(), "backuptarget/")
	if restore.IsURL(c.Args().First()) || meta.CheckName(name) != "" {
		return onTarget(openTarget.list)(p, c)
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	kinds := []string{v1.BackupTargetKind.Name, v1.BackupSeriesKind.Name, v1.VolumeKind.Name, v1.NodeKind.Name}
	all, revision, err := s.Only(kinds...).List(c.Context)
	if err != nil {
		return fmt.Errorf("%s is no directory, and the BackupTargets cannot be read: %w", name, err)
	}
	in := resource.InputOf(p, control.NewSnapshot(v1.Kinds, all, revision))
	target, exists := in.Snapshot.Get(meta.Key{Kind: v1.BackupTargetKind.Name, Name: name})
	if !exists && resource.IsLimited(c.Context, s) {
		return ctl.WithHint(fmt.Errorf("%s is no directory, and BackupTargets are hidden from users who are limited to projects", name),
			"warrenctl why volume/NAME, which shows what each target has of it")
	}
	if !exists {
		return ctl.WithHint(fmt.Errorf("%s is neither a directory nor a BackupTarget", name), "warrenctl get backuptargets")
	}
	isSet := func(f cli.Flag) bool { return c.IsSet(f.Names()[0]) }
	if c.NArg() > 1 || c.Bool("all") || slices.ContainsFunc(targetFlags(), isSet) {
		return ctl.WithHint(ctl.Usagef("the name of a BackupTarget gives only a summary; parts and flags need its URL"),
			"warrenctl get backuptargets, which shows the URLs")
	}
	rows := printer.Table{{"OF", "STATUS", "BACKUPS"}}
	for _, series := range health.BackupSeriesOf(in, target) {
		backups := ctl.Sanitize(why.DescribeBackups(in, series))
		rows = append(rows, []string{series.Spec.Subject(), health.BackupState(in, series), backups})
	}
	rows.Print(p.Out)
	return nil
}

func extractBackupCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "extract", Usage: "copy a backup from a target to this machine", ArgsUsage: "URL " + subjects + " --to PLACE",
		Description: "A volume becomes a new directory, or an archive if PLACE is - or ends with .tar, .tar.gz or .tar.zst. The images\n" +
			"become an OCI archive, and the state an encrypted file as from backup create. It needs no node.",
		Flags: targetFlags(
			&cli.StringFlag{Name: "to", Usage: "the `PLACE` to write: a new directory or file, or - for standard output"},
			&cli.StringFlag{Name: "path", Usage: "extract only this `PATH` of a volume"}),
		Action: p.Action(onTarget(openTarget.extract)),
	}
}

func removeBackupsCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "rm", Usage: "remove backups from a target, such as those of a site that is gone", ArgsUsage: "URL [" + subjects + "]",
		Description: "Name the backups with --site or --backup. Without --yes, this only lists them. It needs no node.",
		Flags: targetFlags(&cli.BoolFlag{Name: "yes", Usage: "remove them for good"},
			&cli.BoolFlag{Name: "unreadable", Usage: "instead, remove the backups of that cluster which do not open with this passphrase"}),
		Action: p.Action(onTarget(openTarget.remove)),
	}
}

// openTarget is a target, and the backups on it that the command line selects.
type openTarget struct {
	p *ctl.Program
	c *cli.Context
	*restore.Source
	choice   restore.Choice
	all      restore.Catalog
	selected restore.Catalog
}

func onTarget(do func(openTarget) error) func(*ctl.Program, *cli.Context) error {
	return onListed(func(t *restore.Source, ctx context.Context) (restore.Catalog, error) { return t.List(ctx, "") }, do)
}

func onListed(list volumes.Lister, do func(openTarget) error) func(*ctl.Program, *cli.Context) error {
	return func(p *ctl.Program, c *cli.Context) error {
		choice, err := readTargetArgs(p, c)
		if err != nil {
			return err
		}
		target, all, err := volumes.OpenTargetWith(p, c, c.Args().First(), list)
		if err != nil {
			return fmt.Errorf("backup %s: %w", c.Command.Name, err)
		}
		defer target.Close()
		selected, err := volumes.SelectBackups(p, all, choice)
		if err == nil {
			err = do(openTarget{p, c, target, choice, all, selected})
		}
		if err != nil {
			return fmt.Errorf("backup %s: %w", c.Command.Name, err)
		}
		return nil
	}
}

func readTargetArgs(p *ctl.Program, c *cli.Context) (choice restore.Choice, err error) {
	url, of := c.Args().First(), restore.Subject(c.Args().Get(1))
	switch form := c.String("output"); {
	case url == "":
		return choice, ctl.WithHint(ctl.Usagef("missing URL of the target"), "warrenctl backup %s %s",
			c.Command.Name, c.Command.ArgsUsage)
	case c.NArg() > 2:
		return choice, ctl.Usagef("unexpected argument %q", c.Args().Get(2))
	case c.NArg() == 2 && of.Check() != nil:
		return choice, ctl.Usagef("%v", of.Check())
	case !slices.Contains([]string{"", "json", "yaml"}, form):
		return choice, ctl.Usagef("unknown output %q; use json or yaml", form)
	case !restore.IsURL(url): // not quoted, since it may have a password
		return choice, ctl.WithHint(errors.New("a target is an existing directory, s3://BUCKET/PREFIX or sftp://USER@HOST/PATH"),
			"warrenctl get backuptargets, which shows the URLs")
	}
	return volumes.ReadChoice(p, c, of)
}

// print prints the result in the form that -o names, or else backups as a table.
func (t openTarget) print(result any, backups []restore.Backup) error {
	if form := t.c.String("output"); form != "" {
		return printer.Document(t.p, form, result)
	}
	rows := printer.Table{{"SITE", "NAME", "OF", "ID", "TIME", "AGE", "SIZE", "NODE", "PROBLEM"}}
	for _, b := range backups {
		rows = append(rows, []string{string(b.Site), cmp.Or(b.SiteName, "-"), string(b.Of), b.ID, b.Made(),
			v1.Age(b.Time, t.p.Now()), v1.Size(meta.Bytes(b.Bytes)), b.Node, cmp.Or(b.Problem, "-")})
	}
	if len(backups) > 0 {
		rows.Print(t.p.Out)
	}
	return nil
}

func (t openTarget) list() error {
	shown := t.selected
	if t.choice.Of == "" && !t.c.Bool("all") {
		shown = shown.Newest()
	}
	err := t.print(shown, shown.Backups)
	if older := len(t.selected.Backups) - len(shown.Backups); older > 0 {
		t.p.Note("older backups, which --all lists: %d", older)
	}
	return err
}

func (t openTarget) verify() error {
	verdict, err := t.Verify(t.c.Context, t.selected)
	if err != nil {
		return err
	}
	damaged := slices.DeleteFunc(slices.Clone(verdict.Backups), func(b restore.Backup) bool { return b.Problem == "" })
	if err := t.print(verdict, damaged); err != nil {
		return err
	}
	if len(verdict.Damage) == 0 {
		if t.c.String("output") == "" {
			t.p.Printf("ok: complete and undamaged; backups read: %d\n", len(verdict.Backups))
		}
		return nil
	}
	for _, line := range verdict.Damage {
		t.p.Note("%s", line)
	}
	hint := "warrenctl backup run TARGET at the site, which sends what it still has again"
	if verdict.Unrecorded != "" {
		t.p.Note("warning: the site will not learn of the damage: %s", verdict.Unrecorded)
		hint = "again with the right to write to the target"
	}
	return ctl.WithHint(fmt.Errorf("the target has damaged objects; %d of %d readable backups cannot be restored completely",
		len(damaged), len(verdict.Backups)), "%s", hint)
}

func (t openTarget) remove() error {
	if t.choice.Site == "" && t.choice.ID == "" {
		return ctl.WithHint(ctl.Usagef("missing --site or --backup"), "warrenctl backup list URL, which shows both")
	}
	if err := t.selected.CheckOneSite(); err != nil {
		return err
	}
	doomed := restore.Catalog{Backups: t.selected.Backups}
	if t.c.Bool("unreadable") { // others of the site have opened, so the passphrase is not just mistyped
		if t.c.IsSet("at") || t.c.IsSet("backup") {
			return ctl.Usagef("the times and IDs of unreadable backups are not known; leave out --at and --backup")
		}
		doomed = restore.Catalog{}
		for _, u := range t.selected.Unreadable {
			if !u.Archived {
				doomed.Unreadable = append(doomed.Unreadable, u)
			}
		}
	}
	if err := t.print(doomed, doomed.Backups); err != nil {
		return err
	}
	for _, u := range doomed.Unreadable {
		t.p.Note("unreadable: %s", u.Object)
	}
	for _, b := range t.all.LastCopies(doomed.Backups) {
		t.p.Note("warning: this leaves no backup of %s in %s or a later epoch", b.Of, b.Site)
	}
	if !t.c.Bool("yes") {
		return ctl.WithHint(ctl.ErrNothingRemoved, "--yes, to remove these backups for good")
	}
	ctx := t.c.Context
	if err := errors.Join(t.Remove(ctx, doomed.Backups), t.RemoveUnreadable(ctx, doomed.Unreadable)); err != nil {
		return err
	}
	t.p.Note("backups removed: %d", len(doomed.Backups)+len(doomed.Unreadable))
	t.p.Note("if a site reports them as lost: warrenctl backup run TARGET --accept-loss")
	return nil
}

var archiveName = regexp.MustCompile(`\.(tar|tar\.gz|tgz|tar\.zst|tzst)$`)

func (t openTarget) extract() error {
	to, path := t.c.String("to"), t.c.String("path")
	if to == "" || t.choice.Of == "" && t.choice.ID == "" {
		return ctl.WithHint(ctl.Usagef("name what to extract, and where to"), "warrenctl backup extract URL volume/NAME --to DIR")
	}
	out, err := t.p.ClaimOutput(to)
	if err != nil {
		return err
	}
	defer out.Release()
	to = out.Path
	b, err := t.selected.Choose(restore.Choice{ID: t.choice.ID})
	if err == nil {
		err = t.checkDestination(b, to)
	}
	if err != nil {
		return err
	}
	_ = t.Hold(t.c.Context, b) // the right to read is enough, and a failed extraction loses nothing
	write := func(w io.Writer) error { return t.Write(t.c.Context, b, path, w) }
	var skipped []string
	switch {
	case b.Of == restore.State:
		err = restore.SaveState(t.c.Context, t.Source, b, to)
	case to == "-":
		return write(t.p.Out)
	case b.Of.Volume() == "" || archiveName.MatchString(to):
		err = volumes.WriteArchive(to, write)
	default:
		skipped, err = t.Extract(t.c.Context, b, path, to)
	}
	if err != nil {
		return err
	}
	if len(skipped) > 0 {
		return ctl.WithHint(fmt.Errorf("%s lacks what cannot be created here: %q", to, skipped), "--to FILE.tar, which holds everything")
	}
	if t.c.String("output") == "" {
		t.p.Printf("%s of %s extracted to %s\n", b.Of, b.Made(), to)
	}
	return t.print(b, nil)
}

func (t openTarget) checkDestination(b restore.Backup, to string) error {
	_, absent := os.Lstat(to)
	switch {
	case t.c.IsSet("path") && b.Of.Volume() == "":
		return ctl.Usagef("--path works only with a volume")
	case to != "-" && absent == nil:
		return fmt.Errorf("%s exists; name a new directory or file", to)
	case to != "-":
		return nil
	case b.Of == restore.State:
		return ctl.Usagef("the state has the keys of the cluster, and is written only to an encrypted file")
	case t.p.OutIsTerminal() || t.c.IsSet("output"):
		return ctl.Usagef("--to - writes an archive, and works neither with a terminal nor with -o")
	}
	return nil
}
