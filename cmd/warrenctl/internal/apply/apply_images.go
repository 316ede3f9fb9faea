package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/image"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
)

func pullFlag() cli.Flag {
	return &cli.BoolFlag{Name: "pull", Usage: "resolve the tags again at their registries, and restart services whose image has changed"}
}

// checkPullFlag refuses what apply cannot keep: a restart is a commit of its own, which a trial would not take back.
func checkPullFlag(c *cli.Context) error {
	if c.Bool("pull") && c.IsSet("confirm") {
		return ctl.WithHint(ctl.Usagef("--pull cannot be combined with --confirm"), "a new tag or a digest in the file")
	}
	return nil
}

// appliedImages finds the services of an apply whose tags mean something else than they run.
type appliedImages struct {
	p      *ctl.Program
	s      *client.Store
	pull   bool // --pull
	trial  bool
	dryRun bool // tags are resolved, and nothing is pulled
	before clusterImages
	state  []meta.Object // see readState
	// resolved has what the registries have said, by canonical name.
	resolved map[string]string
	registry *image.RegistryClient // once it was needed
}

// pullImages asks the registries for the tags that --pull or a policy says, before anything is changed.
func (x *change) pullImages(c *cli.Context) (*appliedImages, error) {
	a := &appliedImages{p: x.p, s: x.s, pull: c.Bool("pull"), trial: c.IsSet("confirm"), dryRun: x.mode != realRun,
		resolved: map[string]string{}}
	for _, o := range x.objects {
		svc, ok := o.(*v1.Service)
		if !ok {
			continue
		}
		if a.before == nil {
			a.before = readClusterImages(c.Context, x.s)
		}
		if !x.mayWrite() && !a.pull { // nor may this user have a registry asked
			continue
		}
		for _, tag := range svc.Spec.Tags() {
			if err := a.pullTag(c.Context, svc, tag); err != nil {
				return nil, err
			}
		}
	}
	return a, nil
}

// follows reports whether a service is to be restarted when one of its tags has moved.
func (a *appliedImages) follows(svc *v1.Service, tag v1.Tag) bool {
	return a.pull || !a.trial && v1.PullPolicyOf(&svc.Metadata, tag.Container) == v1.PullAlways
}

func (a *appliedImages) pullTag(ctx context.Context, svc *v1.Service, tag v1.Tag) error {
	name, policy := v1.ImageName(tag.Image), v1.PullPolicyOf(&svc.Metadata, tag.Container)
	if !a.follows(svc, tag) || policy == v1.PullNever || a.before.record(name).Imported || a.resolved[name] != "" {
		return nil
	}
	running := ""
	if o, err := a.s.Get(ctx, svc.Key()); err == nil && slices.Contains(o.(*v1.Service).Spec.Tags(), tag) {
		running = o.(*v1.Service).Status.Image.DigestOfTag(tag)
	} else if !policy.PrefersCache() {
		return nil // its first task asks, and has the login of the service
	}
	if err := a.connect(ctx); err != nil {
		return err
	}
	if record := a.before.record(name); record.Pulled && record.Digest != running {
		running = "" // the record has to follow, too
	}
	digest, err := a.registry.Pull(ctx, tag.Image, running)
	switch {
	case err == nil:
		a.resolved[name] = digest
	case a.pull || ctx.Err() != nil:
		return ctl.WithHint(err, "the same without --pull, to use what the cluster has")
	default: // the same file has to work offline
		a.p.Note("warning: %s uses what the cluster has: %v", ctl.RefName(svc.Key().Kind, svc.Key().Name), err)
	}
	return nil
}

func (a *appliedImages) connect(ctx context.Context) (err error) {
	if a.registry != nil {
		return nil
	}
	if a.registry, err = image.NewRegistryClient(a.p, ctx, a.s, ""); err == nil {
		a.registry.DryRun = a.dryRun
	}
	return err
}

// moved returns what a tag means for the cluster now if a service runs something else, or "".
func (a *appliedImages) moved(svc *v1.Service, tag v1.Tag) string {
	name := v1.ImageName(tag.Image)
	now, running := a.resolved[name], svc.Status.Image.DigestOfTag(tag)
	if r := a.before.record(name); r.Imported {
		now = cmp.Or(now, r.Digest)
	}
	now = cmp.Or(now, a.history(svc).Pulled(tag))
	if running == "" || now == running || wasRejected(svc, now) {
		return ""
	}
	return now
}

// wasRejected reports whether a service was rolled back from an image. That differs from what runs, but is not newer.
func wasRejected(svc *v1.Service, digest string) bool {
	tried := slices.Concat(svc.Status.PreviousImages, svc.Status.PreviousContainerImages)
	isIt := func(image string) bool { return strings.HasSuffix(image, digest) }
	return manifest.RollbackOf(svc) != nil && slices.ContainsFunc(tried, isIt)
}

// outdated returns the services that have to restart to follow their tags, and names the others that are behind.
// One with a new template resolves its tags anyway.
func (a *appliedImages) outdated(plan manifest.Plan) (keys []meta.Key) {
	for _, step := range plan.Steps {
		was, ok := step.From.(*v1.Service)
		svc, kept := step.To.(*v1.Service)
		if !ok || !kept || step.Action == manifest.Deleted || v1.TemplateHash(was) != v1.TemplateHash(svc) {
			continue
		}
		behind := slices.DeleteFunc(svc.Spec.Tags(), func(tag v1.Tag) bool { return a.moved(was, tag) == "" })
		if slices.ContainsFunc(behind, func(tag v1.Tag) bool { return a.follows(svc, tag) }) {
			keys = append(keys, step.Key)
		} else if name := ctl.RefName(step.Key.Kind, step.Key.Name); len(behind) > 0 {
			verb := ctl.When(manifest.RollbackOf(was) != nil, "rollout ") + "restart"
			a.p.Note("%s: the cluster has newer content for %s; to run it: warrenctl %s %[1]s", name, behind[0].Image, verb)
		}
	}
	return keys
}

func (a *appliedImages) restart(c *cli.Context, keys []meta.Key) error {
	if len(keys) == 0 {
		return nil
	}
	before := map[meta.Key]string{}
	err := resource.Modify(a.p, c.Context, a.s, keys, func(o meta.Object) (string, error) {
		svc := o.(*v1.Service)
		before[svc.Key()] = v1.WantedTemplate(svc)
		rollout.RestartSpec(a.p, svc)
		return "restarting", nil
	})
	if err != nil {
		return fmt.Errorf("the files were applied, but the services were not restarted: %w", err)
	}
	if !c.Bool("wait") {
		return nil
	}
	return a.awaitRestart(c.Context, before)
}

// restartTimeout is how long the leader may take to notice a restart.
const restartTimeout = time.Minute

// awaitRestart waits until the status of services is no longer about the templates that they had, which would count as a success.
func (a *appliedImages) awaitRestart(ctx context.Context, before map[meta.Key]string) error {
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	err := resource.WatchState(a.p, ctx, a.s.Only(v1.ServiceKind.Name), func(key meta.Key, o meta.Object) {
		if svc, ok := o.(*v1.Service); !ok || v1.WantedTemplate(svc) != before[key] {
			delete(before, key)
		}
	}, func() error { return resource.DoneIf(len(before) == 0) })
	if errors.Is(err, resource.ErrDone) {
		return nil
	}
	return ctl.WithHint(fmt.Errorf("the restart has not started: %w", cmp.Or(err, ctx.Err())), "warrenctl get services")
}
