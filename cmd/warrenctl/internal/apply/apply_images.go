package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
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
	p        *ctl.Program
	s        *client.Store
	dryRun   bool                   // tags are resolved, and nothing is pulled
	isUp     bool                   // services follow what was pulled or imported earlier, as in Docker
	pinned   []meta.Key             // the services whose digest is that of a build, and not in the files
	tags     *rollouts.Tags         // once there is a service
	state    []meta.Object          // see readState
	registry *images.RegistryClient // once it was needed
}

// readTags finds no records on a worker.
func readTags(ctx context.Context, s *client.Store) *rollouts.Tags {
	tags, _ := rollouts.ReadTags(ctx, s.Only(v1.ImageCopyKind.Name))
	return tags
}

// pullImages asks the registries for the tags that --pull or a policy says, before anything is changed.
func (x *change) pullImages(c *cli.Context) (*appliedImages, error) {
	a := &appliedImages{p: x.p, s: x.s, dryRun: x.mode != realRun, isUp: resource.UpOf(c.Context) != nil, pinned: x.pinned}
	for _, o := range x.objects {
		svc, ok := o.(*v1.Service)
		if !ok {
			continue
		}
		if a.tags == nil {
			a.tags = readTags(c.Context, x.s)
			a.tags.IsForced, a.tags.IsOnTrial = c.Bool("pull"), c.IsSet("confirm")
		}
		if !x.mayWrite() && !a.tags.IsForced { // nor may this user have a registry asked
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

func (a *appliedImages) pullTag(ctx context.Context, svc *v1.Service, tag v1.Tag) error {
	var unconnected error
	err := a.tags.Pull(ctx, a.s, svc, tag, func(have string) (string, error) {
		if unconnected = a.connect(ctx); unconnected != nil {
			return "", unconnected
		}
		return a.registry.Pull(ctx, tag.Image, have)
	})
	if err == nil || unconnected != nil {
		return err
	}
	return goOnWithoutPull(a.p, ctx, svc, err, a.tags.IsForced)
}

// goOnWithoutPull returns the error of a pull that --pull has asked for. Without that, the same file has to work offline.
func goOnWithoutPull(p *ctl.Program, ctx context.Context, svc *v1.Service, err error, isForced bool) error {
	if isForced || ctx.Err() != nil {
		return ctl.WithHint(err, "the same without --pull, to use what the cluster has")
	}
	p.Note("warning: %s uses what the cluster has: %v", ctl.RefName(svc.Key().Kind, svc.Key().Name), err)
	return nil
}

func (a *appliedImages) connect(ctx context.Context) (err error) {
	if a.registry != nil {
		return nil
	}
	if a.registry, err = images.NewRegistryClient(a.p, ctx, a.s, ""); err == nil {
		a.registry.DryRun = a.dryRun
	}
	return err
}

// outdated returns the services that have to restart to follow their tags, and names the others that are behind.
func (a *appliedImages) outdated(plan manifest.Plan) (keys []meta.Key) {
	if a.tags == nil {
		return nil
	}
	for _, step := range plan.Steps {
		behind, needsRestart := a.tags.Behind(step)
		if needsRestart || a.isUp && len(behind) > 0 {
			keys = append(keys, step.Key)
		} else if name := ctl.RefName(step.Key.Kind, step.Key.Name); len(behind) > 0 {
			verb := ctl.When(manifest.RollbackOf(step.From.(*v1.Service)) != nil, "rollout ") + "restart"
			a.p.Note("%s: the cluster has newer content for %s; to run it: warrenctl %s %[1]s", name, behind[0].Image, verb)
		}
	}
	return keys
}

func (a *appliedImages) restart(c *cli.Context, keys []meta.Key) error {
	if len(keys) == 0 {
		return nil
	}
	before, ctx := map[meta.Key]string{}, c.Context
	if a.p.Upload != nil { // after the commit, a browser that has left ends only the wait
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), restartTimeout)
		defer cancel()
	}
	err := resource.Modify(a.p, ctx, a.s, keys, func(o meta.Object) (string, error) {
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
