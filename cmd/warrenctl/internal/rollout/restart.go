package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
)

// RestartCommand returns the verb restart.
func RestartCommand(p *ctl.Program) *cli.Command { return restartCommand(p, false) }

// restartCommand returns restart or, with retry, rollout restart. They differ for a service that was rolled back.
func restartCommand(p *ctl.Program, retry bool) *cli.Command {
	return &cli.Command{
		Name: "restart", Usage: "replace the tasks of services, one by one", ArgsUsage: "service/NAME... | TASK | services -l SELECTOR|--all | --project NAME",
		Description: "Each task is replaced once the previous replacement is running. The image's tag is resolved again.\n" +
			"After a rollback, restart keeps the running revision and its image; rollout restart retries the rejected one.\n" +
			"A single task stops at once, in spite of locks and windows. If an update is waiting, its successor gets it.",
		Flags: append(resource.SelectionFlags(), &cli.BoolFlag{Name: "wait", Usage: "wait until all new tasks are running"},
			ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress), resource.ProjectFlag()),
		Action: func(c *cli.Context) error {
			x, err := restartSelection(c)
			if err != nil {
				return err
			}
			s, keys, err := x.Resolve(p, c)
			if err != nil || len(keys) == 0 {
				return err
			}
			if len(keys) == 1 {
				switch task, err := namedTask(c.Context, s, keys[0]); {
				case err != nil:
					return err
				case task != nil:
					return restartTask(p, c, s, task)
				}
			}
			return runRestart(p, c, s, keys, retry)
		},
	}
}

func restartSelection(c *cli.Context) (*resource.Selection, error) {
	if c.IsSet("project") && !c.Args().Present() && !c.IsSet("selector") {
		return resource.ProjectOf(c).Selection(v1.ServiceKind), nil
	}
	x, err := resource.ParseSelection(c, c.Args().Slice(), "warrenctl restart service/NAME")
	if err != nil {
		return nil, err
	}
	for _, k := range x.Kinds() {
		switch k {
		case v1.ServiceKind:
		case v1.ProjectKind:
			return nil, ctl.WithHint(ctl.Usagef("a project is named with a flag"), "warrenctl restart --project NAME")
		case v1.TaskKind:
			if len(x.Keys) != 1 {
				return nil, ctl.WithHint(ctl.Usagef("restart one task at a time, or their service"), "warrenctl restart service/NAME")
			}
		default:
			return nil, ctl.WithHint(ctl.Usagef("a %s cannot be restarted; restart services", strings.ToLower(k.Name)),
				"warrenctl restart service/NAME")
		}
	}
	return x, nil
}

func runRestart(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key, retry bool) error {
	w := newRolloutWaiter(p, keys, nil)
	notes, images := map[meta.Key]string{}, map[meta.Key]string{}
	err := resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
		svc, was := o.(*v1.Service), o.Clone().(*v1.Service)
		if retry {
			RestartSpec(p, svc)
		} else {
			notes[o.Key()] = Restart(p, svc)
		}
		if v1.IsStopped(svc) {
			v1.RequestRun(svc, v1.RunStart, nil)
		}
		w.ExpectRestart(was, svc)
		images[o.Key()] = svc.Spec.Image
		return "restarting", nil
	})
	if err != nil {
		return err
	}
	for _, key := range keys {
		if notes[key] != "" {
			p.Note("%s", notes[key])
		}
		warnOfOtherImport(p, c.Context, s, key, images[key])
	}
	if !c.Bool("wait") {
		return nil
	}
	defer WarnCachedImages(p, c.Context, s, keys)
	return w.Proving(c.Bool("proven")).Run(c.Context, WatchServices(s), ctl.TimeoutOf(c))
}

// warnOfOtherImport is for somebody who has imported an image, and expects a restart to run it.
func warnOfOtherImport(p *ctl.Program, ctx context.Context, s *client.Store, key meta.Key, image string) {
	tag, digest, isPinned := strings.Cut(image, "@")
	if !isPinned {
		return
	}
	o, _ := s.Get(ctx, v1.ImageCopyKey(v1.FullImageName(tag))) // most tags have no record
	if record, ok := o.(*v1.ImageCopy); ok && record.Spec.Imported && record.Spec.Digest != digest {
		p.Note("warning: %s keeps the digest that it names, and not what was last imported as %s; for a service with build, apply its file",
			ctl.RefName(key.Kind, key.Name), tag)
	}
}

// Restart changes a service so that what it runs is restarted. The note says so if that is not what its spec says.
func Restart(p *ctl.Program, svc *v1.Service) (note string) {
	note = rollouts.Restart(svc, p.Now())
	if r := manifest.RollbackOf(svc); r != nil {
		note += fmt.Sprintf("; to try revision %d again: warrenctl rollout restart %s",
			r.Revision, ctl.RefName(svc.Kind, svc.Metadata.Name))
	}
	return note
}

// RestartSpec gives a service a new template hash, which starts what its spec says, also after a rollback.
func RestartSpec(p *ctl.Program, svc *v1.Service) { rollouts.RestartSpec(svc, p.Now()) }

// WarnCachedImages names the services that run an image from the cache, since no registry has resolved its tag.
func WarnCachedImages(p *ctl.Program, ctx context.Context, s *client.Store, keys []meta.Key) {
	all, _, _ := s.Only(v1.ServiceKind.Name).List(ctx) // the cluster has an event about it, too
	for _, o := range all {
		if svc, ok := o.(*v1.Service); ok && svc.Status.Image.Fallback != "" && slices.Contains(keys, o.Key()) {
			p.Note("warning: %s: %s", ctl.RefName(o.Key().Kind, o.Key().Name), svc.Status.Image.Fallback)
		}
	}
}
