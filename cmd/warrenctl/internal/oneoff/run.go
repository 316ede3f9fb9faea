// Package oneoff has the verbs run, debug task and debug node, which run a container once, as a Job.
package oneoff

import (
	"cmp"
	"crypto/rand"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/write"
)

// keptSeconds is how long the cluster keeps a finished job of run --rm whose client has not deleted it.
const keptSeconds = 10

// attachTime is how long a task waits for its client.
const attachTime = time.Minute

// Command returns the verb run.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "run a container once, optionally with a terminal", ArgsUsage: "[FLAGS] IMAGE [ARG...] | NAME --image IMAGE [-- ARG...]",
		Description: "It creates a Job with one task, which is not retried. The first form is like docker run: all words after the image are arguments,\n" +
			"and it attaches unless you add -d. The second is like kubectl run, and attaches with -i, --rm or --attach.\n\n" +
			"When attached, the output goes to your terminal instead of the log, and signals are passed on. The exit code is that of the program, 125 if\n" +
			"the task could not start, 126 or 127 if the program cannot be executed or does not exist. The program is killed if warrenctl\n" +
			"is killed or the connection breaks. A job that had not started yet fails after --timeout and one more minute at the latest.\n" +
			"With --rm the cluster deletes a job 10s after it finishes, if warrenctl has not. Volumes are always kept.\n\n" +
			"A dry run prints the job that runs without a client.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "name", Usage: "`NAME` of the job (default: the image name with a random suffix)"},
			&cli.BoolFlag{Name: "interactive", Aliases: []string{"i", "stdin"}, Usage: "pass stdin to the program"},
			&cli.BoolFlag{Name: "rm", Usage: "delete the job when it has finished"},
			&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "do not attach; warrenctl logs job/NAME has the output"},
			&cli.BoolFlag{Name: "attach", Usage: "attach to the task (for the form with --image)"},
			&cli.BoolFlag{Name: "command", Usage: "the arguments replace the entry point of the image, not its command"},
			&cli.StringFlag{Name: "restart", Usage: "only Never or no is accepted; use a service for restarts"},
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "do not report what the task is waiting for"},
			ctl.TimeoutFlag("maximum time until the task starts"),
		}, ForRun.Flags(), write.Flags()),
		Action: p.Action(run),
	}
}

func run(p *ctl.Program, c *cli.Context) error {
	w, err := write.New(p, c)
	if err != nil {
		return err
	}
	job, err := newJob(p, c)
	if err != nil {
		return err
	}
	isNamed := c.String("name") != "" || c.IsSet("image") && c.Args().Present()
	if !isNamed && !w.DryRun {
		s, err := p.Client(c)
		if err != nil {
			return err
		}
		job.Metadata.Name = projectPrefix(c.Context, s) + job.Metadata.Name
	}
	w.Values = hideEnvFiles(job)
	hint := "another name, or warrenctl delete job/" + job.Metadata.Name
	attaches := !c.Bool("detach") && (!c.IsSet("image") || c.Bool("interactive") || c.Bool("rm") || c.Bool("attach"))
	switch {
	case c.Bool("detach") && c.Bool("attach"):
		return ctl.Usagef("use either --detach or --attach")
	case !attaches || w.DryRun:
		return w.Create(job, hint)
	case c.IsSet("output"):
		return ctl.Usagef("the output is that of the program; --output needs --dry-run or --detach")
	}
	x := &session{p: p, job: job, remove: c.Bool("rm"), quiet: c.Bool("quiet"), timeout: c.Duration("timeout")}
	return x.startWith(c.Context, w, hint)
}

// newJob returns the job that the command line describes, to run without a client.
func newJob(p *ctl.Program, c *cli.Context) (*v1.Job, error) {
	name, args := c.String("name"), c.Args().Slice()
	s := &v1.Service{}
	switch {
	case len(args) == 0 && !c.IsSet("image"):
		return nil, ctl.WithHint(ctl.Usagef("missing image"), "warrenctl run -it --rm IMAGE COMMAND")
	case !slices.Contains([]string{"", "Never", "no"}, c.String("restart")):
		return nil, ctl.WithHint(ctl.Usagef("--restart %s: run starts a program once", c.String("restart")),
			"warrenctl service create, or warrenctl create job for retries")
	case c.Bool("command") && c.IsSet("entrypoint"):
		return nil, ctl.Usagef("use either --command or --entrypoint")
	case !c.IsSet("image"):
		s.Spec.Image, args = args[0], args[1:]
	case name == "" && len(args) > 0:
		name, args = args[0], args[1:]
	}
	if len(args) > 0 && c.Bool("command") {
		s.Spec.Command = args
	} else if len(args) > 0 {
		s.Spec.Args = args
	}
	if err := ForRun.Apply(p, c, s); err != nil {
		return nil, err
	}
	if name == "" {
		name = nameFor(s.Spec.Image)
	}
	s.Spec.Restart.Policy, s.Spec.Stdin = v1.RestartNever, c.Bool("interactive")
	job := meta.New[v1.Job](name)
	job.Metadata.Labels = s.Metadata.Labels
	job.Spec = v1.JobSpec{TaskTemplate: s.Spec.TaskTemplate, Placement: s.Spec.Placement, Networks: s.Spec.Networks, BackoffLimit: new(0)}
	if c.Bool("rm") {
		job.Spec.TTLSecondsAfterFinished = new(int64(keptSeconds))
	}
	return job, nil
}

var nameInImage = meta.Pattern(`^[a-z0-9]{1,20}`)

// nameFor returns a new name for a job with an image: busybox-x3k7q2.
func nameFor(image string) string {
	name := cmp.Or(nameInImage().FindString(path.Base(image)), "run")
	return name + "-" + strings.ToLower(rand.Text()[:6])
}
