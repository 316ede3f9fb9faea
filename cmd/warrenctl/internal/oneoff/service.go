package oneoff

import (
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/apply"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/fence"
)

// This file has the verbs of docker service.

const waitHelp = "Unless you add --detach, it waits until the tasks have run for 10s, or for --update-monitor. The exit code is 3 if they cannot\n" +
	"run or the update was rolled back, and 4 on a timeout."

// ServiceCommand returns the verb service.
func ServiceCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "service", Usage: "create, change and remove services as with docker service", ArgsUsage: "create|update|ps|rollback|rm NAME",
		Description: "ls, inspect, logs and scale are also accepted, as aliases of get services, get services -o json, logs and scale.",
		Subcommands: []*cli.Command{
			{Name: "create", Usage: "create a service", ArgsUsage: "NAME --image IMAGE [-- ARG...] | --name NAME [FLAGS] IMAGE [ARG...]",
				Description: "In the second form all words after the image are arguments of its entry point.\n" + waitHelp, Action: p.Action(runCreate),
				Flags: slices.Concat([]cli.Flag{&cli.StringFlag{Name: "name", Usage: "`NAME` of the service"}}, ForCreate.Flags(), commonFlags())},
			{Name: "update", Usage: "change a service", ArgsUsage: "NAME FLAGS", Action: p.Action(runUpdate),
				Description: "Only the settings named by flags change. --image with the current tag replaces the tasks if the tag has new content.\n" + waitHelp,
				Flags: slices.Concat([]cli.Flag{&cli.BoolFlag{Name: "force", Usage: "replace the tasks even if nothing has changed"}},
					ForUpdate.Flags(), commonFlags())},
			get.ServiceTasksCommand(p),
			{Name: "rollback", Usage: "return to the last good revision", ArgsUsage: "NAME", Action: p.Action(runRollback),
				Flags: append(commonFlags(), rollout.YesFlag()),
				Description: "Like rollout undo, it restores what the tasks run. Replicas, ports, networks and placement stay as they are.\n" +
					rollout.UndoHelp + "\n" + waitHelp},
			{Name: "rm", Aliases: []string{"remove"}, Usage: "delete services, all or none", ArgsUsage: "NAME...", Flags: write.Flags(),
				Description: "Their volumes, secrets and configs are kept.", Action: p.Action(runRemove)},
		},
	}
}

func commonFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "do not wait for the tasks"},
		&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "do not show the progress"},
		ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress),
	}, write.Flags()...)
}

func awaitService(c *cli.Context, w *write.Writer) error {
	if c.Bool("detach") {
		return nil
	}
	return w.Wait(c.Bool("quiet"))
}

func runCreate(p *ctl.Program, c *cli.Context) error {
	w, err := write.New(p, c)
	if err != nil {
		return err
	}
	name, image, args := c.String("name"), "", c.Args().Slice()
	switch {
	case len(args) > 0 && !c.IsSet("image"):
		image, args = args[0], args[1:]
	case len(args) > 0 && name == "":
		name, args = args[0], args[1:]
	}
	if name == "" || image == "" && !c.IsSet("image") {
		return ctl.WithHint(ctl.Usagef("a service needs a name and an image"), "warrenctl service create NAME --image IMAGE")
	}
	svc := meta.New[v1.Service](name)
	if svc.Spec.Image = image; len(args) > 0 {
		svc.Spec.Args = args
	}
	svc.Metadata.Annotate(v1.AnnotationAllPorts, "true") // as in a swarm, its name leads to every port
	if err := ForCreate.Apply(p, c, svc); err != nil {
		return err
	}
	w.Values = hideEnvFiles(svc)
	if err := w.Create(svc, "warrenctl service update "+name+" FLAGS"); err != nil {
		return err
	}
	return awaitService(c, w)
}

// connectForService reads the names of services and the flags, and connects to the node.
func connectForService(p *ctl.Program, c *cli.Context, several bool) (*write.Writer, *client.Store, []meta.Key, error) {
	keys, err := resource.KeysOfKind(v1.ServiceKind, "a service", c.Args().Slice()...)
	switch {
	case err != nil:
		return nil, nil, nil, err
	case len(keys) == 0:
		return nil, nil, nil, ctl.WithHint(ctl.Usagef("missing name of the service"), "warrenctl service ls")
	case len(keys) > 1 && !several:
		return nil, nil, nil, ctl.Usagef("unexpected argument %q; service %s takes one name", c.Args().Get(1), c.Command.Name)
	}
	w, err := write.New(p, c)
	if err != nil {
		return nil, nil, nil, err
	}
	s, err := p.Client(c)
	return w, s, keys, err
}

func runUpdate(p *ctl.Program, c *cli.Context) error {
	if err := ForUpdate.Apply(p, c, &v1.Service{}); err != nil { // mistakes need no node
		return err
	}
	w, s, keys, err := connectForService(p, c, false)
	if err != nil {
		return err
	}
	var unmatched []string
	var note string
	err = w.Change(s, keys, "updated", func(o meta.Object) (err error) {
		svc, was := o.(*v1.Service), o.Clone().(*v1.Service)
		unmatched = unmatchedFlags(p, c, was)
		if err := ForUpdate.Apply(p, c, svc); err != nil {
			return err
		}
		svc.SetDefaults()
		sameTemplate := fence.SameTemplate(was, svc)
		switch force := c.Bool("force"); {
		case force && sameTemplate && !c.IsSet("image"):
			note = rollout.Restart(p, svc)
		case force, sameTemplate && c.IsSet("image") && apply.ImageHasMoved(p, c.Context, s, was, w.DryRun):
			rollout.RestartSpec(p, svc)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if note != "" {
		p.Note("%s", note)
	}
	for _, flag := range unmatched {
		p.Note("warning: %s matches nothing in service/%s", flag, keys[0].Name)
	}
	return awaitService(c, w)
}

func runRollback(p *ctl.Program, c *cli.Context) error {
	w, s, keys, err := connectForService(p, c, false)
	if err != nil {
		return err
	}
	var to *v1.Revision
	undo := rollout.NewUndo(p, c, s)
	undo.Ask = undo.Ask && !w.DryRun
	err = w.Change(s, keys, "rolled back", func(o meta.Object) (err error) {
		to, err = undo.Restore(o.(*v1.Service))
		return err
	})
	if err != nil {
		return err
	}
	p.Note("back to revision %d, with image %s", to.Spec.Number, ctl.Sanitize(to.Spec.Template.Image))
	return awaitService(c, w)
}

func runRemove(p *ctl.Program, c *cli.Context) error {
	w, s, keys, err := connectForService(p, c, true)
	if err != nil {
		return err
	}
	return w.Delete(s, keys)
}
