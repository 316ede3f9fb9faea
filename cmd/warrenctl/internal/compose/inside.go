package compose

import (
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// insideCommands returns those that look into tasks.
func insideCommands(action toAction) []*cli.Command {
	return []*cli.Command{
		{Name: "logs", Usage: "print the logs of the project", ArgsUsage: "[SERVICE...]", Action: action((*call).logs),
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "keep printing new lines, including those of new tasks"},
				&cli.StringFlag{Name: "tail", Aliases: []string{"n"}, Usage: "print only the last `N` lines of each task, or all"},
				&cli.StringFlag{Name: "since", Usage: "print only lines newer than an age like 5m or a time like 2026-01-02T15:04:05Z"},
				&cli.BoolFlag{Name: "timestamps", Aliases: []string{"t"}, Usage: "prefix each line with its time"},
			}},
		{Name: "exec", Usage: "run a command in a task of a service", ArgsUsage: "SERVICE COMMAND [ARG...]", Action: action((*call).exec),
			Description: "The command gets stdin, and a terminal if you are at one.", Flags: processFlags()},
		{Name: "cp", Usage: "copy files to and from a running service", ArgsUsage: "SERVICE:PATH LOCAL|- | LOCAL|- SERVICE:PATH",
			Description: "This is warrenctl cp. It copies from one task of the service, and to all of them.", Action: action((*call).cp)},
		{Name: "top", Usage: "show current resource usage of the project's tasks", ArgsUsage: "[SERVICE...]", Action: action((*call).top),
			Description: "This is warrenctl top. It has a line for each task, where Docker has one for each process."},
	}
}

// processFlags returns those of exec and run.
func processFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "no-tty", Aliases: []string{"T"}, Usage: "allocate no terminal"},
		&cli.BoolFlag{Name: "tty", Aliases: []string{"t"}, Usage: "allocate a terminal in any case"},
		&cli.BoolFlag{Name: "interactive", Aliases: []string{"i"}, Value: true, Usage: "pass stdin to the command"},
		&cli.StringFlag{Name: "user", Aliases: []string{"u"}, Usage: "run as this `USER` or UID, optionally with :GROUP"},
		&cli.StringSliceFlag{Name: "env", Aliases: []string{"e"}, Usage: "set the variable `NAME=VALUE`; can be repeated"},
		&cli.StringFlag{Name: "workdir", Aliases: []string{"w"}, Usage: "working directory of the command in the task"},
	}
}

func (x *call) wantsTTY() bool {
	isAtTerminal := ctl.IsTerminal(x.p.In) && ctl.IsTerminal(ctl.UnwrapOutput(x.p.Out))
	isWanted := x.c.Bool("tty") || isAtTerminal && !x.c.IsSet("tty")
	return isWanted && !x.c.Bool("no-tty")
}

func (x *call) logs() error {
	verb := append([]string{"logs"}, x.passOn("follow", "since", "timestamps")...)
	if x.c.String("tail") != "all" {
		verb = append(verb, x.passOn("tail")...)
	}
	return x.show(verb, x.c.Bool("follow"))
}

func (x *call) top() error { return x.show([]string{"top", "tasks"}, false) }

// show runs a verb for the named services or the whole project. As in Docker, it is no mistake if these are not up.
func (x *call) show(verb []string, awaitsNew bool) error {
	st, err := x.openToRead()
	if err != nil {
		return err
	}
	services, err := st.deployed(x.c.Args().Slice())
	if err != nil {
		return err
	}
	if x.c.Args().Present() && len(services) == 0 {
		return nil
	}
	if !x.c.Args().Present() && !awaitsNew {
		if all, err := st.containers(nil); err != nil || len(all) == 0 {
			return err
		}
	}
	return st.run(verb, refsOf(services)...)
}

func (x *call) exec() error {
	if x.c.NArg() < 2 {
		return ctl.WithHint(ctl.Usagef("missing service or command"), "warrenctl compose exec SERVICE COMMAND")
	}
	verb := []string{"exec", "--stdin=" + strconv.FormatBool(x.c.Bool("interactive")), "--tty=" + strconv.FormatBool(x.wantsTTY())}
	st, err := x.openStack(false)
	if err != nil {
		return err
	}
	return st.run(append(verb, x.passOn("user", "env", "workdir")...), x.c.Args().Slice()...)
}

func (x *call) cp() error {
	source, target := x.c.Args().Get(0), x.c.Args().Get(1)
	from, fromPath, isOut := ctl.SplitTaskPath(source)
	to, toPath, isIn := ctl.SplitTaskPath(target)
	if x.c.NArg() != 2 || isIn == isOut {
		return ctl.WithHint(ctl.Usagef("cp needs a source and a target, of which one is SERVICE:PATH"), "warrenctl compose cp SERVICE:PATH LOCAL")
	}
	st, err := x.openStack(false)
	if err != nil {
		return err
	}
	all, err := st.containers([]string{from + to})
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(c container) bool { return c.State != running || c.isOneOff })
	switch {
	case len(all) == 0 && isOut:
		return ctl.WithHint(st.project.Lacks("a running task of "+from),
			"warrenctl compose start %s; or, only for a named volume or a mounted directory: "+
				"warrenctl compose run --rm --no-deps -T --entrypoint tar %[1]s c %s | tar x", from, fromPath)
	case len(all) == 0:
		return st.project.Lacks("a running task of " + to)
	case isOut:
		return x.run([]string{"cp"}, ctl.RefName(v1.TaskKind.Name, all[0].Name)+":"+fromPath, target)
	case source == ctl.Stdio && len(all) > 1:
		return ctl.WithHint(ctl.Usagef("stdin can go to only one task, and %s has %d", to, len(all)), "warrenctl cp - %s:%s", all[0].Name, toPath)
	}
	for _, c := range all {
		if err := x.run([]string{"cp"}, source, ctl.RefName(v1.TaskKind.Name, c.Name)+":"+toPath); err != nil {
			return err
		}
	}
	return nil
}
