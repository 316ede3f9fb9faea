// Package compose has the verb compose. It finds a project as docker compose does, and runs the other verbs on it.
package compose

import (
	"context"
	"slices"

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
		Name: "compose", Usage: "run the commands of docker compose", ArgsUsage: "[FLAGS] COMMAND ...",
		Description: "Without -f, the files are those in COMPOSE_FILE, or compose.yaml and its override in this directory or one above it.\n" +
			"With -p, only up, run, build, pull and config need them.\n" +
			"These flags stand before the command. For the differences: warrenctl help compose",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "Compose `FILE`, or - for stdin; can be repeated"},
			&cli.StringFlag{Name: "project-name", Aliases: []string{"p"}, Usage: "`NAME` of the project (default: from the files)"},
		}, ctl.ComposeFlags()),
		Subcommands: slices.Concat([]*cli.Command{upCommand(action), downCommand(action), runCommand(action), psCommand(action)},
			lifecycleCommands(action), insideCommands(action), imageCommands(action), []*cli.Command{configCommand(action)}),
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
