package edit

import (
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/write"
)

func createJobCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "job", Usage: "create a job that runs a command once, or run a CronJob now",
		ArgsUsage:   "NAME --image IMAGE [-- COMMAND [ARG...]] | NAME --from cronjob/NAME",
		Description: "As with kubectl, COMMAND replaces the entry point of the image. More: warrenctl help jobs",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "image", Usage: "run this `IMAGE`"},
			&cli.StringFlag{Name: "from", Usage: "take the spec from `cronjob/NAME`"},
		}, write.Flags()...),
		Action: p.Action(createJob),
	}
}

func createJob(p *ctl.Program, c *cli.Context) error {
	name, command, image, from := c.Args().First(), c.Args().Tail(), c.String("image"), c.String("from")
	switch {
	case name == "":
		return ctl.WithHint(ctl.Usagef("missing name"), "warrenctl create job NAME --image IMAGE -- COMMAND")
	case (image == "") == (from == ""):
		return ctl.Usagef("use either --image or --from")
	case from != "" && len(command) > 0:
		return ctl.Usagef("--from takes the command from the CronJob; leave out %q", strings.Join(command, " "))
	}
	w, err := write.New(p, c)
	if err != nil {
		return err
	}
	j := meta.New[v1.Job](name)
	if j.Spec.Image = image; len(command) > 0 {
		j.Spec.Command = command
	}
	if from != "" {
		if j, err = jobFromCronJob(p, c, from, name); err != nil {
			return err
		}
	}
	return w.Create(j, "another name, or first: warrenctl delete job "+name)
}

func jobFromCronJob(p *ctl.Program, c *cli.Context, from, name string) (*v1.Job, error) {
	word, cron, _ := strings.Cut(from, "/")
	if kind, err := v1.Kinds.Find(word); err != nil || kind != v1.CronJobKind || cron == "" {
		return nil, ctl.Usagef("--from %s: use cronjob/NAME", from)
	}
	s, err := p.Client(c)
	if err != nil {
		return nil, err
	}
	key := meta.Key{Kind: v1.CronJobKind.Name, Name: cron}
	o, err := s.Get(c.Context, key)
	if err != nil {
		return nil, ctl.ObjectError(key, err)
	}
	j := v1.JobFromCronJob(o.(*v1.CronJob), name)
	j.Metadata.Annotate(v1.AnnotationProject, o.Meta().Annotations[v1.AnnotationProject]) // whose grants then bind it
	return j, nil
}
