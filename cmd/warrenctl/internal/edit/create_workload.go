package edit

import (
	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/write"
)

// creation returns the action of a verb that builds one object. Its arguments are the name, and with hasCommand the words after it.
func creation(p *ctl.Program, example string, hasCommand bool, build func(c *cli.Context, name string) (meta.Object, error)) cli.ActionFunc {
	return func(c *cli.Context) error {
		switch {
		case !c.Args().Present():
			return ctl.WithHint(ctl.Usagef("missing name of the %s", c.Command.Name), "%s", example)
		case c.NArg() > 1 && !hasCommand:
			return ctl.WithHint(ctl.Usagef("unexpected argument %q after the name", c.Args().Get(1)), "%s", example)
		}
		w, err := write.New(p, c)
		if err != nil {
			return err
		}
		o, err := build(c, c.Args().First())
		if err != nil {
			return ctl.WithHint(err, "%s", example)
		}
		return w.Create(o, "warrenctl edit "+ctl.RefName(o.Key().Kind, o.Key().Name))
	}
}

// taskTemplate returns the template for --image and the command after the name.
func taskTemplate(c *cli.Context) (t v1.TaskTemplate, err error) {
	if len(c.StringSlice("image")) != 1 {
		return t, ctl.Usagef("create %s needs one --image", c.Command.Name)
	}
	if t.Image = c.StringSlice("image")[0]; c.NArg() > 1 {
		t.Command = c.Args().Tail()
	}
	return t, nil
}

func imageFlag() cli.Flag { return &cli.StringSliceFlag{Name: "image", Usage: "`IMAGE` of the tasks"} }

func createDeploymentCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "deployment", Aliases: []string{"deploy"}, Usage: "create a service, as kubectl creates a deployment",
		ArgsUsage:   "NAME --image IMAGE [-- COMMAND [ARG...]]",
		Description: "The service and its tasks get the label app=NAME. This does not wait for the tasks; use warrenctl rollout status.",
		Flags: append([]cli.Flag{imageFlag(),
			&cli.IntFlag{Name: "replicas", Aliases: []string{"r"}, Value: 1, Usage: "`NUMBER` of tasks"},
			&cli.IntFlag{Name: "port", Value: -1, Usage: "`PORT` on which the tasks listen"},
		}, write.Flags()...),
		Action: creation(p, "warrenctl create deployment NAME --image IMAGE", true, func(c *cli.Context, name string) (_ meta.Object, err error) {
			s := meta.New[v1.Service](name)
			s.Spec.TaskTemplate, err = taskTemplate(c)
			s.Metadata.Labels, s.Spec.Labels = map[string]string{"app": name}, map[string]string{"app": name}
			if s.Spec.Replicas = new(c.Int("replicas")); c.IsSet("port") {
				s.Spec.Ports = []v1.ServicePort{{Port: c.Int("port")}}
			}
			return s, err
		}),
	}
}

func createCronJobCommand(p *ctl.Program) *cli.Command {
	const example = "warrenctl create cronjob NAME --image IMAGE --schedule '30 2 * * *'"
	return &cli.Command{
		Name: "cronjob", Aliases: []string{"cj"}, Usage: "create a cronjob, which starts jobs on a schedule",
		ArgsUsage: "NAME --image IMAGE --schedule SCHEDULE [-- COMMAND [ARG...]]",
		Flags: append([]cli.Flag{imageFlag(),
			&cli.StringFlag{Name: "schedule", Usage: "`SCHEDULE` as in crontab, such as '30 2 * * 1-5' or @daily"},
			&cli.StringFlag{Name: "time-zone", Usage: "`ZONE` of the schedule, such as Europe/Berlin (default: UTC)"},
			&cli.StringFlag{Name: "restart", Usage: "Never to retry in a new task, OnFailure to retry in the same one"},
		}, write.Flags()...),
		Action: creation(p, example, true, func(c *cli.Context, name string) (_ meta.Object, err error) {
			j := meta.New[v1.CronJob](name)
			if j.Spec.Schedule, j.Spec.TimeZone = c.String("schedule"), c.String("time-zone"); j.Spec.Schedule == "" {
				return nil, ctl.Usagef("create cronjob needs --schedule")
			}
			j.Spec.JobTemplate.TaskTemplate, err = taskTemplate(c)
			j.Spec.JobTemplate.Restart.Policy = v1.RestartPolicy(c.String("restart"))
			return j, err
		}),
	}
}
