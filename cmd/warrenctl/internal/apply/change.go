package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/policy/mask"
	"warren.io/warren/runtime/store"
)

// mode is what becomes of a change.
type mode int

const (
	realRun mode = iota
	dryRun
	// diffRun is a dry run that also shows a change which would be refused.
	diffRun
)

// change is the one path of apply, its dry run and diff. They differ only in how they write and print.
type change struct {
	p       *ctl.Program
	s       *client.Store
	mode    mode
	dry     *resource.DryStore // nil in a real run
	read    *loader.Result
	objects []meta.Object
	options manifest.Options
	images  *appliedImages
	pinned  []meta.Key // the services to which pinBuilds has given a digest
	// followers are the services that are among the objects only for followUploads.
	followers []meta.Key
	// volumes has the volumes and nodes before the change, if it may prune.
	volumes []meta.Object
	tasks   []*v1.Task // likewise
	plan    manifest.Plan
}

// makeChange reads the flags and files, and commits what they ask for as far as the mode allows.
func makeChange(p *ctl.Program, c *cli.Context, m mode) (x *change, err error) {
	x = &change{p: p, mode: m}
	if x.read, x.options, err = readToApply(p, c); err != nil {
		return nil, err
	}
	x.options.Projects = x.read.Projects
	if err := checkBuildFlag(c, x); err != nil {
		return nil, err
	}
	if x.s, x.objects, err = prepareApply(p, c, x.read, &x.options); err != nil {
		return nil, err
	}
	up := resource.UpOf(c.Context)
	if err := x.limitTo(c.Context, up); err != nil {
		return nil, err
	}
	if m != realRun {
		x.dry = resource.NewDryStore(p, c.Context, x.s)
		x.maskAsStored()
	}
	if x.mayWrite() {
		if err := x.refuse(write.CheckRelease(c.Context, x.s, x.objects...)); err != nil {
			return nil, err
		}
	}
	if x.volumes, err = resource.VolumesAndNodes(c.Context, x.s, x.options.Prune); err != nil {
		return nil, err
	}
	if err := x.provideContent(c); err != nil {
		return nil, err
	}
	if err := x.completeSelection(c.Context, up); err != nil {
		return nil, err
	}
	if up != nil && up.OneOff != nil && len(x.objects) == 0 {
		return x, nil
	}
	if x.options.Prune {
		x.tasks = resource.TasksIfReadable(c.Context, x.s)
	}
	if m == realRun {
		err = x.commit(c.Context)
	} else {
		err = x.preview(c.Context)
	}
	if err != nil {
		return nil, refusal(p, x.plan, err)
	}
	if up != nil {
		up.IsCommitted, up.Plan = m == realRun, x.plan
	}
	return x, nil
}

// provideContent gives the cluster what the objects need besides each other.
func (x *change) provideContent(c *cli.Context) error {
	contested, err := x.findConflicts(c)
	if err != nil {
		return err
	}
	if err := x.provideImages(c); err != nil || x.mode != realRun {
		return err
	}
	if err := x.sendUploads(c.Context); err != nil {
		return err
	}
	return x.resolveConflicts(c, contested)
}

// rehearse has the cluster check the change, so that a refusal comes before any long work, and leaves nothing behind.
func (x *change) rehearse(ctx context.Context) error {
	trial := *x
	trial.dry = resource.NewDryStore(x.p, ctx, x.s)
	if trial.dry.ReadOnly {
		return fmt.Errorf("%w: sending a build or a directory requires the role operator", store.ErrForbidden)
	}
	if err := trial.preview(ctx); err != nil {
		return refusal(x.p, trial.plan, err)
	}
	return nil
}

// provideImages builds, pulls and sends images. Sending comes last, so that a failure leaves no new image in the cluster.
func (x *change) provideImages(c *cli.Context) error {
	built, err := x.buildImages(c)
	if err != nil {
		return err
	}
	defer built.Close()
	if err := x.pinBuilds(c.Context, built, c.Bool("pull") && !c.Bool("build")); err != nil { // a build pulls its bases
		return err
	}
	if x.images, err = x.pullImages(c); err != nil || x.mode != realRun {
		return err
	}
	return built.Send(c.Context, x.s)
}

// limitTo leaves out what compose up has not asked for, and keeps it from being pruned. Of the rest, it starts
// what has ended. up may be nil.
func (x *change) limitTo(ctx context.Context, up *resource.Up) (err error) {
	if up == nil {
		return nil
	}
	if x.read.Project == nil {
		return ctl.WithHint(errors.New("the files are not Compose files"), "warrenctl apply -f FILE")
	}
	written := ctl.Collect(x.objects, meta.Object.Key)
	x.options.Keeps = func(key meta.Key) bool { return slices.Contains(written, key) || x.read.Project.KeepsPruned(key) }
	x.objects, err = up.Select(resource.Project(x.read.Project.Name), x.objects)
	if err != nil {
		return err
	}
	if x.options.Starts, err = up.ChooseStarts(x.p, ctx, x.s, x.objects); err != nil {
		return err
	}
	return up.WaiveDependencies(ctx, x.s, x.objects)
}

// maskAsStored hides in the files what the cluster hides from the user. Otherwise each such value would seem to change.
func (x *change) maskAsStored() {
	written := x.objects
	x.objects = ctl.Collect(written, func(o meta.Object) meta.Object { return mask.For(x.dry.Role, o) })
	switch {
	case x.dry.Role == v1.RoleTechnician:
		x.p.Note("note: values that are hidden from technicians are not compared, such as variables, commands and the content of Configs")
	case x.dry.Role == v1.RoleViewer && !slices.EqualFunc(written, x.objects, func(a, b meta.Object) bool { return !meta.SpecChanged(a, b) }):
		x.p.Note("note: addresses that are hidden from viewers are not compared")
	}
	isPrivate := func(o meta.Object) bool { return v1.HoldsPrivateValues(o.Key()) }
	if x.dry.ReadOnly && slices.ContainsFunc(x.objects, isPrivate) {
		x.objects = slices.DeleteFunc(x.objects, isPrivate)
		x.p.Note("note: values from env files and from the environment are not compared: that takes the role operator")
	}
}

func (x *change) mayWrite() bool { return x.dry == nil || !x.dry.ReadOnly }

// refuse returns a refusal, which may be nil. For diff it is a warning.
func (x *change) refuse(err error) error {
	if err == nil || x.mode != diffRun || errors.Is(err, context.Canceled) {
		return err
	}
	x.p.Note("warning: this change would be refused: %v", err)
	return nil
}

func (x *change) commit(ctx context.Context) (err error) {
	if x.p.Upload != nil {
		return x.commitReviewed(ctx)
	}
	if err := x.stopLeftOut(ctx); err != nil {
		return err
	}
	if len(x.options.Starts) > 0 { // or what has ended would run on its old image, until the restart that follows the commit
		plan, _ := manifest.Compare(ctx, resource.WritableKinds(x.s), x.objects, x.options) // the commit reports mistakes
		x.options.Restarts = x.images.outdated(plan)
	}
	x.options.Notify = func(message string) { x.p.Note("%s", message) }
	x.plan, err = manifest.Apply(ctx, resource.WritableKinds(x.s), x.objects, x.options)
	if isInvalid(err) { // the store cannot tell that an Ingress was renamed
		if _, taken := x.compare(ctx); isInvalid(taken) {
			return taken
		}
	}
	return err
}

func (x *change) preview(ctx context.Context) (err error) {
	x.plan, err = x.compare(ctx)
	if manifest.PruneRefused(err) && x.refuse(err) == nil { // the user looks here before adding --force
		x.options.Guard, x.options.Skipped = manifest.GuardNone, nil
		x.plan, err = x.compare(ctx)
	}
	if err != nil {
		return err
	}
	if _, err := x.plan.Commit(ctx, x.dry); x.refuse(err) != nil {
		return fmt.Errorf("apply: %w", err)
	}
	return nil
}

func (x *change) compare(ctx context.Context) (manifest.Plan, error) {
	plan, err := manifest.Compare(ctx, resource.WritableKinds(x.s), x.objects, x.options)
	if err == nil {
		err = plan.CheckRoutes(ctx, resource.WritableKinds(x.s))
	}
	return plan, x.review(plan, err)
}

// warn prints the consequences that the files do not show.
func (x *change) warn(ctx context.Context) {
	if t := x.plan.Trial; t != nil && x.mode != realRun {
		x.p.Note("this change would be undone after %s unless you confirm it", t.Spec.Within)
	}
	resource.Warn(x.p, x.plan.Findings)
	var deleted []meta.Key
	for _, step := range x.plan.Steps {
		if step.Action == manifest.Deleted {
			deleted = append(deleted, step.Key)
		}
	}
	resource.Warn(x.p, manifest.IgnoredLocks(deleted, x.tasks))
	resource.NoteFindings(x.p, x.plan.CheckSources(ctx, x.s, x.options.Set))
	if x.read.Project != nil && !x.options.Prune {
		resource.WarnOrphans(x.p, ctx, x.s, x.options.Set, x.read, "--prune, or --remove-orphans to compose up")
	}
}

func (x *change) noteDeletedData() {
	for _, step := range x.plan.Steps {
		if v, ok := step.From.(*v1.Volume); ok && step.Action == manifest.Deleted {
			for _, note := range resource.DeletedDataNotes(v, x.volumes) {
				x.p.Note("%s", note)
			}
		}
	}
}
