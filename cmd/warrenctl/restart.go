package warrenctl

import (
	"context"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
)

func restartCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "restart", Usage: "replace the tasks of services, one by one", ArgsUsage: "service/NAME... | services -l SELECTOR|--all",
		Description: "Each task is replaced once the previous new one runs. The image's tag is resolved again.\n" +
			"To replace a single task: warrenctl delete task/NAME",
		Flags: append(selectionFlags(), &cli.BoolFlag{Name: "wait", Usage: "wait until all new tasks run"}, timeoutFlag(sinceProgress)),
		Action: func(c *cli.Context) error {
			x, err := restartSelection(c)
			if err != nil {
				return err
			}
			s, keys, err := x.resolve(p, c)
			if err != nil || len(keys) == 0 {
				return err
			}
			return runRestart(p, c, s, keys)
		},
	}
}

func restartSelection(c *cli.Context) (*selection, error) {
	x, err := parseSelection(c, c.Args().Slice(), "warrenctl restart service/NAME")
	if err != nil {
		return nil, err
	}
	for _, k := range x.kinds() {
		switch k {
		case v1.ServiceKind:
		case v1.TaskKind:
			name := "NAME"
			if len(x.keys) == 1 {
				name = x.keys[0].Name
			}
			return nil, withHint(usagef("a task cannot be restarted; delete it, and its service creates another"), "warrenctl delete task/%s", name)
		default:
			return nil, withHint(usagef("a %s cannot be restarted; restart services", strings.ToLower(k.Name)), "warrenctl restart service/NAME")
		}
	}
	return x, nil
}

func runRestart(p *program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	expect := newExpectation(c.Context, s)
	before, err := requestRestart(p, c.Context, s, keys, func(svc *v1.Service) { expect.wrote(svc, svc) })
	if err != nil || !c.Bool("wait") {
		return err
	}
	defer warnCachedImages(p, c.Context, s, keys)
	w := newRolloutWaiter(p, keys)
	w.oldTemplates, w.expect = before, expect
	return w.run(c.Context, watchServices(s), timeoutOf(c))
}

// requestRestart gives services a new template hash, and returns the ones that they had. seen is called with each.
func requestRestart(p *program, ctx context.Context, s *client.Store, keys []meta.Key, seen func(*v1.Service)) (map[meta.Key]string, error) {
	before := map[meta.Key]string{}
	return before, modify(p, ctx, s, keys, func(o meta.Object) (string, error) {
		svc := o.(*v1.Service)
		before[o.Key()] = v1.WantedTemplate(svc)
		seen(svc)
		svc.Metadata.Annotate(v1.AnnotationRestartedAt, p.now().UTC().Format(time.RFC3339Nano))
		return "restarting", nil
	})
}
