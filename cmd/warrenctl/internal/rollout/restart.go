package rollout

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
)

// RestartCommand returns the verb restart.
func RestartCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "restart", Usage: "replace the tasks of services, one by one", ArgsUsage: "service/NAME... | services -l SELECTOR|--all",
		Description: "Each task is replaced once the previous replacement is running. The image's tag is resolved again.\n" +
			"To replace a single task: warrenctl delete task/NAME",
		Flags: append(resource.SelectionFlags(), &cli.BoolFlag{Name: "wait", Usage: "wait until all new tasks are running"},
			ctl.TimeoutFlag(ctl.SinceProgress)),
		Action: func(c *cli.Context) error {
			x, err := restartSelection(c)
			if err != nil {
				return err
			}
			s, keys, err := x.Resolve(p, c)
			if err != nil || len(keys) == 0 {
				return err
			}
			return runRestart(p, c, s, keys)
		},
	}
}

func restartSelection(c *cli.Context) (*resource.Selection, error) {
	x, err := resource.ParseSelection(c, c.Args().Slice(), "warrenctl restart service/NAME")
	if err != nil {
		return nil, err
	}
	for _, k := range x.Kinds() {
		switch k {
		case v1.ServiceKind:
		case v1.TaskKind:
			name := "NAME"
			if len(x.Keys) == 1 {
				name = x.Keys[0].Name
			}
			return nil, ctl.WithHint(ctl.Usagef("a task cannot be restarted; delete it, and its service creates another"),
				"warrenctl delete task/%s", name)
		default:
			return nil, ctl.WithHint(ctl.Usagef("a %s cannot be restarted; restart services", strings.ToLower(k.Name)),
				"warrenctl restart service/NAME")
		}
	}
	return x, nil
}

func runRestart(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	expect := newExpectation(c.Context, s)
	services := map[string]*v1.Service{}
	before, err := RequestRestart(p, c.Context, s, keys, func(svc *v1.Service) {
		expect.wrote(svc, svc)
		services[svc.Metadata.Name] = svc
	})
	if err != nil {
		return err
	}
	for _, name := range meta.SortedKeys(services) {
		resource.WarnDataOnDownNode(p, c.Context, s, services[name])
	}
	if !c.Bool("wait") {
		return nil
	}
	defer WarnCachedImages(p, c.Context, s, keys)
	w := newRolloutWaiter(p, keys)
	w.oldTemplates, w.expect = before, expect
	return w.Run(c.Context, WatchServices(s), ctl.TimeoutOf(c))
}

// RequestRestart gives services a new template hash, and returns the ones that they had. seen is called with each.
func RequestRestart(p *ctl.Program, ctx context.Context, s *client.Store, keys []meta.Key, seen func(*v1.Service)) (map[meta.Key]string,
	error) {
	before := map[meta.Key]string{}
	return before, resource.Modify(p, ctx, s, keys, func(o meta.Object) (string, error) {
		svc := o.(*v1.Service)
		before[o.Key()] = v1.WantedTemplate(svc)
		seen(svc)
		svc.Metadata.Annotate(v1.AnnotationRestartedAt, p.Now().UTC().Format(time.RFC3339Nano))
		return "restarting", nil
	})
}

// WarnCachedImages names the services that run an image from the cache, since no registry has resolved its tag.
func WarnCachedImages(p *ctl.Program, ctx context.Context, s *client.Store, keys []meta.Key) {
	all, _, _ := s.Only(v1.ServiceKind.Name).List(ctx) // the cluster has an event about it, too
	for _, o := range all {
		if svc, ok := o.(*v1.Service); ok && svc.Status.Image.Fallback != "" && slices.Contains(keys, o.Key()) {
			p.Note("warning: %s: %s", ctl.RefName(o.Key().Kind, o.Key().Name), svc.Status.Image.Fallback)
		}
	}
}
