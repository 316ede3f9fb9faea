package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
)

func pruneBackupsCommand(p *ctl.Program) *cli.Command {
	flags := targetFlags(&cli.BoolFlag{Name: "yes", Usage: "remove them"},
		&cli.DurationFlag{Name: "keep-within", Value: 72 * time.Hour, Usage: "keep every backup that was the newest within this `DURATION`"},
		&cli.IntFlag{Name: "keep-days", Value: 30, Usage: "keep the newest backup as of the start of each of `N` days"},
		&cli.IntFlag{Name: "keep-weeks", Value: 52, Usage: "keep the newest backup as of the start of each of `N` weeks"},
		&cli.BoolFlag{Name: "unhide", Usage: "instead, bring back the backups that somebody else has deleted on a bucket with versioning"},
		&cli.BoolFlag{Name: "accept-loss", Usage: "also remove for good the backups that somebody else has deleted there"},
		&cli.BoolFlag{Name: "force", Usage: "also prune a site whose target is not append-only, as in a copy of that target"})
	choosesBackups := func(f cli.Flag) bool { return f.Names()[0] == "at" || f.Names()[0] == "backup" }
	return &cli.Command{
		Name: "prune", Usage: "remove the old backups of sites whose target is append-only", ArgsUsage: "URL [" + subjects + "]",
		Description: "Without --yes, this only lists them. It needs no node, and backups may be running.",
		Flags:       slices.DeleteFunc(flags, choosesBackups),
		Action:      p.Action(pruneBackups),
	}
}

func pruneBackups(p *ctl.Program, c *cli.Context) error {
	o := restore.PruneOptions{Now: p.Now(), DryRun: !c.Bool("yes")}
	o.Keep.Within, o.Keep.Days, o.Keep.Weeks = c.Duration("keep-within"), c.Int("keep-days"), c.Int("keep-weeks")
	if o.Keep.Within < 0 || o.Keep.Days < 0 || o.Keep.Weeks < 0 {
		return ctl.Usagef("--keep-within, --keep-days and --keep-weeks must not be negative")
	}
	switch {
	case c.Bool("unhide") && c.Bool("accept-loss"):
		return ctl.Usagef("--unhide brings hidden backups back, and --accept-loss removes them; choose one")
	case c.Bool("unhide"):
		o.Hidden = repository.Unhide
	case c.Bool("accept-loss"):
		o.Hidden = repository.Abandon
	}
	return onListed((*restore.Source).ListWithHidden, func(t openTarget) error { return t.prune(o) })(p, c)
}

func (t openTarget) prune(o restore.PruneOptions) error {
	if o.Hidden != repository.Unhide && !t.c.Bool("force") {
		if err := t.checkAppendOnly(o); err != nil {
			return err
		}
	}
	var tally repository.Tally
	o.Tally = &tally
	pruned, failure := t.Prune(t.c.Context, t.selected.Backups, o)
	if tally.Abandoned > 0 {
		t.p.Note("hidden backups given up: %d", tally.Abandoned)
	}
	if tally.Locked > 0 {
		t.p.Note("objects that Object Lock still protects, and that a later run frees: %d", tally.Locked)
	}
	switch err := errors.Join(t.print(pruned, pruned.Backups), failure); {
	case errors.Is(err, repository.ErrHidden):
		return ctl.WithHint(err, "--unhide --yes, to bring them back, and revoke the site's key unless you know who it was; "+
			"--accept-loss --yes removes them for good")
	case err != nil:
		return err
	case o.DryRun && len(pruned.Backups) > 0:
		return ctl.WithHint(ctl.ErrNothingRemoved, "--yes, to remove these backups")
	case t.p.IsPreview():
		t.p.Note("would remove no backup, and keep %d (dry run)", tally.Kept)
	case o.Hidden == repository.Unhide:
		t.p.Note("backups brought back: %d", tally.Unhidden)
	default:
		t.p.Note("backups removed: %d; kept: %d", len(pruned.Backups), tally.Kept)
	}
	return nil
}

// checkAppendOnly refuses to remove the backups of a site that has its own retention for them. That site would also
// report them as lost: one whose own key can delete believes no receipt, since a thief could write one.
func (t openTarget) checkAppendOnly(o restore.PruneOptions) error {
	bySite := map[string][]restore.Backup{}
	for _, b := range t.selected.Backups {
		bySite[b.Site.Cluster()] = append(bySite[b.Site.Cluster()], b)
	}
	o.DryRun = true
	for _, cluster := range meta.SortedKeys(bySite) {
		if !t.prunesItself(cluster) {
			continue
		}
		expired, err := t.Prune(t.c.Context, bySite[cluster], o)
		isUndecided := errors.Is(err, repository.ErrHidden) && o.Hidden == repository.Abandon // a dry run stops at hidden backups
		if len(expired.Backups) > 0 || isUndecided {
			return ctl.WithHint(fmt.Errorf("the target of site %s is not appendOnly, so the site prunes it itself; nothing was removed",
				cmp.Or(bySite[cluster][0].SiteName, cluster)),
				"--site with another site, or keep in its BackupTarget; --force, if the site is closed or this is a copy")
		}
		if err != nil && !errors.Is(err, repository.ErrHidden) { // the run itself reports those
			return err
		}
	}
	return nil
}

// prunesItself asks the newest backup of a cluster's state, and is false if that does not tell. The site may know the
// target by another URL; then none of its targets must be append-only.
func (t openTarget) prunesItself(cluster string) bool {
	states, err := t.all.Select(restore.Choice{Site: cluster, Of: restore.State})
	if err != nil {
		return false
	}
	newest := slices.MaxFunc(states.Backups, func(a, b restore.Backup) int { return a.Time.Compare(b.Time) })
	state, err := restore.ReadState(t.c.Context, t.Source, newest)
	if err != nil {
		return false
	}
	objects, err := state.Decode(v1.Kinds)
	if err != nil {
		return false
	}
	var appendOnly []bool
	for _, o := range objects {
		switch target, ok := o.(*v1.BackupTarget); {
		case ok && target.Spec.URL == t.c.Args().First():
			return !target.Spec.AppendOnly
		case ok:
			appendOnly = append(appendOnly, target.Spec.AppendOnly)
		}
	}
	return len(appendOnly) > 0 && !slices.Contains(appendOnly, true)
}
