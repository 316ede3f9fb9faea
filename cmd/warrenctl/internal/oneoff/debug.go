package oneoff

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/client"
)

// DebugCommands returns the verbs debug task and debug node.
func DebugCommands(p *ctl.Program) []*cli.Command {
	const rest = " --image IMAGE [-it] [-- COMMAND [ARG...]]"
	const likeRun = "Signals and exit codes are those of run --rm."
	flags := []cli.Flag{
		&cli.StringFlag{Name: "image", Usage: "`IMAGE` with the tools"},
		&cli.StringFlag{Name: "image-credentials", Usage: "`SECRET` with a login for the registry"},
		&cli.BoolFlag{Name: "stdin", Aliases: []string{"i"}, Usage: "pass stdin to the command"},
		&cli.BoolFlag{Name: "tty", Aliases: []string{"t"}, Usage: "allocate a terminal"},
		ctl.TimeoutFlag("maximum time until the command starts"),
	}
	return []*cli.Command{{
		Name: "task", Usage: "run tools beside a running task", ArgsUsage: "TASK|service/NAME" + rest,
		Description: "They run as root, share the task's processes and network, and find its files in /proc/1/root.\n" +
			"Under the ceiling of a project, a limited user's tools get 64m of memory and 0.25 cores by default.\n" + likeRun,
		Flags: slices.Concat(flags, forDebug.Flags()), Action: debugAction(p, besideTask),
	}, {
		Name: "node", Usage: "run tools on the machine of a node", ArgsUsage: "NAME" + rest,
		Description: "They are privileged, share the machine's processes and network, and find its files in /host.\n" +
			"It takes an admin, and a cluster that allows Privileged. " + likeRun,
		Flags: flags, Action: debugAction(p, onNode),
	}}
}

// targetFunc returns the part of a job that depends on what it debugs.
type targetFunc func(ctx context.Context, s *client.Store, name string) (v1.JobSpec, error)

func debugAction(p *ctl.Program, target targetFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if !c.Args().Present() || c.String("image") == "" {
			return ctl.WithHint(ctl.Usagef("missing %s or --image", c.Command.Name),
				"warrenctl debug %s/NAME -it --image busybox", c.Command.Name)
		}
		w, err := write.New(p, c)
		if err != nil {
			return err
		}
		s, err := p.Client(c)
		if err != nil {
			return err
		}
		spec, err := target(c.Context, s, c.Args().First())
		if err != nil {
			return err
		}
		spec.Image, spec.ImageCredentials, spec.Command = c.String("image"), c.String("image-credentials"), c.Args().Tail()
		limited := meta.New[v1.Service]("")
		if err := forDebug.Apply(p, c, limited); err != nil {
			return err
		}
		spec.Resources = limited.Spec.Resources
		spec.Stdin, spec.TTY = c.Bool("stdin"), c.Bool("tty")
		spec.User = "0:0" // other users have no capabilities
		spec.BackoffLimit, spec.TTLSecondsAfterFinished = new(0), new(int64(keptSeconds))
		job := meta.New[v1.Job](nameFor("debug"))
		job.Spec = spec
		fitDebugJob(c.Context, s, job)
		x := &session{p: p, job: job, remove: true, timeout: c.Duration("timeout")}
		return x.startWith(c.Context, w, "the same command again")
	}
}

func besideTask(ctx context.Context, s *client.Store, name string) (spec v1.JobSpec, _ error) {
	name, err := resource.ResolveTask(ctx, s, name)
	if err != nil {
		return spec, err
	}
	if err := resource.CheckRunning(ctx, s, name); err != nil {
		return spec, err
	}
	o, err := s.Get(ctx, meta.Key{Kind: v1.TaskKind.Name, Name: name})
	if err != nil {
		return spec, err
	}
	target := &o.(*v1.Task).Spec
	spec.Debug = &v1.DebugTarget{Node: target.Node, Task: name}
	spec.HostNetwork, spec.HostPID = target.HostNetwork, target.HostPID
	spec.Privileged = target.Privileged // AppArmor hides such a task from a confined one
	if !spec.Privileged {
		spec.Capabilities.Add = []string{"SYS_PTRACE"} // opens /proc/PID/root of other users
	}
	return spec, checkNode(ctx, s, spec.Debug.Node)
}

func onNode(ctx context.Context, s *client.Store, name string) (spec v1.JobSpec, _ error) {
	spec.Debug = &v1.DebugTarget{Node: name}
	spec.Privileged, spec.HostPID, spec.HostIPC = true, true, true
	return spec, checkNode(ctx, s, spec.Debug.Node)
}

// checkNode spares the user the wait for a node that will not take the task.
func checkNode(ctx context.Context, s *client.Store, name string) error {
	key := meta.Key{Kind: v1.NodeKind.Name, Name: name}
	o, err := s.Get(ctx, key)
	if err != nil {
		return ctl.ObjectError(key, err)
	}
	node := o.(*v1.Node)
	switch {
	case node.Status.State == v1.NodeDown:
		return ctl.WithHint(fmt.Errorf("node %s is down", key.Name), "%s", resource.WhyHint(key))
	case v1.IsWitness(node):
		return fmt.Errorf("node %s is a witness, which runs no tasks", key.Name)
	}
	return nil
}
