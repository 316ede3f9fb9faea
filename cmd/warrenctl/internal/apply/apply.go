// Package apply has the verbs that read manifests: apply, diff, validate and convert.
package apply

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ingress"
	"warren.io/warren/cmd/warrenctl/internal/jobs"
	"warren.io/warren/cmd/warrenctl/internal/network"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/cmd/warrenctl/internal/upgrades"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/store"
)

// Command returns the verb apply.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "apply", Usage: "apply manifests or Compose files, all or nothing", ArgsUsage: "-f FILE|DIR|- ...",
		Description: setsHelp + "\n" +
			"With --wait the exit code is 0 once everything has run for 10s, or for its update.minHealthyTime; 3 if something cannot run; 4 on a timeout.",
		Flags: slices.Concat(changeFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "show what would happen without changing anything"},
			&cli.BoolFlag{Name: "wait", Usage: "wait until services are up to date, jobs are complete, Ingresses, addresses and CronJobs are ready, and pruned objects are gone"},
			ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress),
		}),
		Action: p.Action(runApply),
	}
}

// changeFlags returns the flags that decide what is changed. apply and diff have all of them.
func changeFlags() []cli.Flag {
	return slices.Concat(ctl.FileFlags(), ctl.KustomizeFlags(), []cli.Flag{
		pullFlag(), resource.OnConflictFlag(),
		&cli.BoolFlag{Name: "force", Usage: "prune even if that deletes more than half of the set, or files are skipped"},
		&cli.DurationFlag{Name: "confirm", Usage: "undo the change after `TIME`, such as 10m, unless it is confirmed with warrenctl confirm"},
	}, buildFlags(), setFlags(), ctl.ComposeFlags())
}

func runApply(p *ctl.Program, c *cli.Context) error {
	m, suffix := realRun, ""
	if c.Bool("dry-run") {
		m, suffix = dryRun, resource.DryRunSuffix
	}
	p.IsBrief = m == realRun && resource.UpOf(c.Context) != nil
	x, err := makeChange(p, c, m)
	if err != nil {
		return err
	}
	if p.IsPreview() && p.Listed.Effect != ctl.OnlyReads {
		return x.showEffect(c.Context)
	}
	if p.Upload != nil && m == dryRun { // unlike diff, it fails for a change that would be refused
		return x.diff(c.Context)
	}
	if p.IsBrief {
		printServices(p, x.plan)
	} else {
		printSteps(p, x.plan, suffix)
		if m == realRun {
			rollout.PrintTrial(p, x.plan)
		}
		noteDifferences(p, x.read, x.plan)
	}
	x.warn(c.Context)
	x.noteDeletedData()
	outdated := x.images.outdated(x.plan)
	var content contentChanges
	if !p.IsBrief {
		content = x.images.newContent(c.Context, x.plan, outdated)
		content.note(p, x.plan)
	}
	if m == dryRun {
		for _, key := range outdated {
			p.Printf("%s restarting%s\n", ctl.RefName(key.Kind, key.Name), suffix)
		}
		return nil
	}
	if err := x.images.restart(c, outdated); err != nil || !c.Bool("wait") {
		return err
	}
	defer content.noteResults(p, c.Context, x.s, x.plan)
	return waitForPlan(p, c.Context, x.s, x.plan, ctl.TimeoutOf(c), c.Bool("proven"))
}

func isInvalid(err error) bool { return errors.As(err, new(*store.InvalidError)) }

// refusal returns the error of a plan. It names the data that is at stake, before the user reaches for --force.
func refusal(p *ctl.Program, plan manifest.Plan, err error) error {
	if i := slices.IndexFunc(plan.Findings, manifest.Finding.ListsGrants); i >= 0 { // the store knows only of permissions
		err = grantsError{refusal: err, missing: plan.Findings[i]}
	}
	resource.Warn(p, slices.DeleteFunc(plan.Findings, func(f manifest.Finding) bool {
		isNews := f.Reason == manifest.DataAbandoned && !errors.Is(err, manifest.ErrStartsEmpty)
		return !isNews && f.Reason != manifest.SecondWriter
	}))
	return resource.WithApplyHint(withWideSocketGrant(err))
}

// readToApply reads the flags and files of apply and diff.
func readToApply(p *ctl.Program, c *cli.Context) (*loader.Result, manifest.Options, error) {
	o, err := applyOptions(c)
	if err != nil {
		return nil, o, err
	}
	read, err := ctl.LoadToApply(p, c)
	if err == nil {
		err = chooseSet(c, read, &o)
	}
	return read, o, err
}

// prepareApply connects to the node, and adapts the objects and the options to its cluster.
func prepareApply(p *ctl.Program, c *cli.Context, read *loader.Result, o *manifest.Options) (*client.Store, []meta.Object, error) {
	s, err := p.Client(c)
	if err != nil {
		return nil, nil, err
	}
	objects, err := resource.KeepNames(p, c, read.Objects())
	if err != nil {
		return nil, nil, err
	}
	if err := kubernetes.CheckPolicies(c.Context, s, objects, ctl.When(o.Prune, o.Set)); err != nil {
		return nil, nil, err
	}
	o.Inherits = manifest.Orphans(c.Context, s)
	return s, objects, nil
}

// waitForPlan waits until everything that was applied runs and everything that was pruned is gone.
func waitForPlan(p *ctl.Program, ctx context.Context, s *client.Store, plan manifest.Plan, most ctl.Timeout, proven bool) error {
	gone := &resource.DeletionWaiter{Remaining: map[meta.Key]bool{}, UIDs: map[meta.Key]int64{}}
	for _, step := range plan.Steps {
		if step.Action == manifest.Deleted {
			gone.Keys = append(gone.Keys, step.Key)
			gone.UIDs[step.Key] = step.From.Meta().UID
		}
	}
	most, err := jobs.Wait(ctx, p, s, plan, most) // first, since a finished job may be deleted soon
	if err != nil {
		return err
	}
	began := time.Now()
	w, err := rollout.WaiterFor(p, ctx, s, plan)
	if err != nil {
		return err
	}
	defer rollout.WarnCachedImages(p, ctx, s, w.Keys)
	if err := w.Proving(proven).Run(ctx, rollout.WatchServices(s), most); err != nil {
		return err
	}
	left := func() time.Duration {
		if most.Total {
			return most.Limit - time.Since(began)
		}
		return most.Limit
	}
	if err := jobs.WaitForCronJob(ctx, p, s, plan, left()); err != nil {
		return err
	}
	if err := upgrades.Wait(ctx, p, s, plan, ctl.Timeout{Limit: left(), Total: most.Total}); err != nil {
		return err
	}
	if err := waitForCustom(ctx, p, s, plan, left()); err != nil {
		return err
	}
	if err := waitForSources(ctx, p, s, plan, ctl.Timeout{Limit: left(), Total: most.Total}, proven); err != nil {
		return err
	}
	if err := network.WaitForFloating(ctx, p, s, plan, left()); err != nil {
		return err
	}
	if err := ingress.Wait(ctx, p, s, plan, left()); err != nil || len(gone.Keys) == 0 {
		return err
	}
	return gone.Wait(ctx, p, s, left())
}

func printSteps(p *ctl.Program, plan manifest.Plan, suffix string) {
	for _, s := range plan.Steps {
		p.Printf("%s %s%s\n", ctl.RefName(s.Key.Kind, s.Key.Name), s.Action, suffix)
	}
}

// setFlags returns the flags of apply and diff for sets.
func setFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "set", Usage: "name of the set that the objects belong to (default with --prune: name of the file or directory)"},
		&cli.BoolFlag{Name: "prune", Usage: "delete objects of the set that are no longer in the files"},
	}
}

// setsHelp describes sets in the help of apply.
const setsHelp = "Objects that are not in the files stay as they are. With --prune, those that were applied with the same set before are\n" +
	"deleted. Objects without a set, or of other sets, are never deleted."

// chooseSet completes the options in view of the files. A Compose project is a set.
func chooseSet(c *cli.Context, read *loader.Result, o *manifest.Options) (err error) {
	o.Documents, o.Asked = read.Documents, read.Asked
	if project := read.Project; project != nil {
		if o.Keeps = project.KeepsPruned; o.Set == "" || !ctl.IsDir(ctl.FileNames(c)[0]) {
			o.Set = project.Name
		}
	}
	if o.Guard != manifest.GuardNone {
		o.Skipped = read.Skipped
	}
	if o.Set == "" && o.Prune {
		o.Set, err = resource.SetName(ctl.FileNames(c))
	}
	if why := meta.CheckName(o.Set); o.Set != "" && why != "" {
		return ctl.Usagef("--set: %s", why)
	}
	return err
}

// applyOptions reads the flags.
func applyOptions(c *cli.Context) (manifest.Options, error) {
	o := manifest.Options{Set: c.String("set"), Prune: c.Bool("prune"), Check: true}
	switch {
	case c.Bool("force") && !o.Prune:
		return o, ctl.Usagef("--force needs --prune")
	case c.Bool("force"):
		o.Guard = manifest.GuardNone
	}
	o.Confirm = c.Duration("confirm")
	if c.IsSet("confirm") && (o.Confirm < v1.MinTrial || o.Confirm > v1.MaxTrial) {
		return o, ctl.Usagef("--confirm %s is out of range; the range is %s to %s", o.Confirm, meta.Duration(v1.MinTrial),
			meta.Duration(v1.MaxTrial))
	}
	return o, checkPullFlag(c)
}
