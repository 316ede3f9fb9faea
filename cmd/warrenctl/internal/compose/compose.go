// Package compose has the verb compose. It finds a project as docker compose does, and runs the other verbs on it.
package compose

import (
	"context"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// RunLine runs another command line within a program.
type RunLine func(p *ctl.Program, ctx context.Context, args []string) error

// Command returns the verb compose.
func Command(p *ctl.Program, runLine RunLine) *cli.Command {
	action := func(run func(*call) error) cli.ActionFunc {
		return func(c *cli.Context) error { return run(&call{p: p, c: c, runLine: runLine}) }
	}
	return &cli.Command{
		Name: "compose", Usage: "run the commands of docker compose", ArgsUsage: "[FLAGS] up|down|ps|logs|restart|exec ...",
		Description: "Without -f, the files are those in COMPOSE_FILE, or compose.yaml and its override in this directory or one above it.\n" +
			"With -p, only up needs them. These flags stand before the command. For the differences: warrenctl help compose",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "Compose `FILE`, or - for stdin; can be repeated"},
			&cli.StringFlag{Name: "project-name", Aliases: []string{"p"}, Usage: "`NAME` of the project (default: from the files)"},
		}, ctl.ComposeFlags()),
		Subcommands: append([]*cli.Command{
			upCommand(action),
			{Name: "down", Usage: "delete the project, but not its volumes", ArgsUsage: "[SERVICE...]", Action: action((*call).down),
				Description: "This is delete --wait for what the files have. With -p and without -f, it is for the whole project.",
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "volumes", Aliases: []string{"v"}, Usage: "also delete the named and anonymous volumes, with their data"},
					orphansFlag(), dryRunFlag(),
				}},
			{Name: "ps", Usage: "list the tasks of the project", ArgsUsage: "[SERVICE...]", Action: action((*call).ps),
				Flags: []cli.Flag{&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only their names"}}},
			{Name: "logs", Usage: "print the logs of the project", ArgsUsage: "[SERVICE...]", Action: action((*call).logs),
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "keep printing new lines, including those of new tasks"},
					&cli.StringFlag{Name: "tail", Aliases: []string{"n"}, Usage: "print only the last `N` lines of each task, or all"},
					&cli.StringFlag{Name: "since", Usage: "print only lines newer than an age like 5m or a time like 2026-01-02T15:04:05Z"},
					&cli.BoolFlag{Name: "timestamps", Aliases: []string{"t"}, Usage: "prefix each line with its time"},
				}},
			{Name: "exec", Usage: "run a command in a task of a service", ArgsUsage: "SERVICE COMMAND [ARG...]", Action: action((*call).exec),
				Description: "The command gets stdin, and a terminal if you are at one.",
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "no-tty", Aliases: []string{"T"}, Usage: "allocate no terminal"},
					&cli.BoolFlag{Name: "tty", Aliases: []string{"t"}, Usage: "allocate a terminal in any case"},
					&cli.BoolFlag{Name: "interactive", Aliases: []string{"i"}, Value: true, Usage: "pass stdin to the command"},
					&cli.StringFlag{Name: "user", Aliases: []string{"u"}, Usage: "run as this `USER` or UID, optionally with :GROUP"},
					&cli.StringSliceFlag{Name: "env", Aliases: []string{"e"}, Usage: "set the variable `NAME=VALUE`; can be repeated"},
					&cli.StringFlag{Name: "workdir", Aliases: []string{"w"}, Usage: "working directory of the command in the task"},
				}},
		}, lifecycleCommands(action)...),
	}
}

// toAction makes the action of a command.
type toAction func(run func(*call) error) cli.ActionFunc

func orphansFlag() cli.Flag {
	return &cli.BoolFlag{Name: "remove-orphans", Usage: "also delete the services that are no longer in the files"}
}

func dryRunFlag() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", Usage: "show what would happen without changing anything"}
}

// call is one command of compose.
type call struct {
	p       *ctl.Program
	c       *cli.Context
	runLine RunLine
}

// run runs a verb with flags and names.
func (x *call) run(verbAndFlags []string, names ...string) error {
	return x.runLine(x.p, x.c.Context, slices.Concat(x.p.GlobalFlags, verbAndFlags, []string{"--"}, names))
}

// runInProject is like run for a verb that has --project, and only reads.
func (x *call) runInProject(verbAndFlags []string, names ...string) error {
	project, err := x.project()
	if err != nil {
		return err
	}
	return x.run(append(verbAndFlags, "--project="+string(project)), names...)
}

// passOn returns those of some flags that were given, for a verb that has them under the same names.
func (x *call) passOn(names ...string) (flags []string) {
	for _, name := range names {
		values := x.c.StringSlice(name)
		if values == nil && x.c.IsSet(name) {
			values = []string{x.c.String(name)}
		}
		for _, value := range values {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	return flags
}

// services returns the named services with their kind, since one may be called node or config.
func (x *call) services() []string {
	return ctl.Collect(x.c.Args().Slice(), func(name string) string { return "service/" + name })
}

func (x *call) ps() error {
	verb := []string{"service", "ps"}
	if x.c.Bool("quiet") {
		verb = append(verb, "--output=name")
	}
	return x.runInProject(verb, x.services()...)
}

func (x *call) logs() error {
	verb := append([]string{"logs"}, x.passOn("follow", "since", "timestamps")...)
	if x.c.String("tail") != "all" {
		verb = append(verb, x.passOn("tail")...)
	}
	return x.runInProject(verb, x.services()...)
}

func (x *call) exec() error {
	if x.c.NArg() < 2 {
		return ctl.WithHint(ctl.Usagef("missing service or command"), "warrenctl compose exec SERVICE COMMAND")
	}
	isAtTerminal := ctl.IsTerminal(x.p.In) && ctl.IsTerminal(ctl.UnwrapOutput(x.p.Out))
	wantsTTY := x.c.Bool("tty") || isAtTerminal && !x.c.IsSet("tty")
	tty := wantsTTY && !x.c.Bool("no-tty")
	verb := []string{"exec", "--stdin=" + strconv.FormatBool(x.c.Bool("interactive")), "--tty=" + strconv.FormatBool(tty)}
	st, err := x.openStack(false)
	if err != nil {
		return err
	}
	return st.run(append(verb, x.passOn("user", "env", "workdir")...), x.c.Args().Slice()...)
}
