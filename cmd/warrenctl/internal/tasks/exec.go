package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/system"
	"warren.io/warren/runtime/host"
)

// ExecCommand returns the verb exec.
func ExecCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "exec", Usage: "run a command in a running task", ArgsUsage: "TASK|service/NAME [-it] [--] COMMAND [ARG...]",
		Description: "The command has the task's user, directory, environment and limits, unless you set flags. Flags after the command belong\n" +
			"to the command, with or without --. warrenctl exits with its exit code, or with 127 if there is no such command. Signals\n" +
			"are passed on to the command, and it ends if warrenctl is killed.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "stdin", Aliases: []string{"i"}, Usage: "pass stdin to the command"},
			&cli.BoolFlag{Name: "tty", Aliases: []string{"t"}, Usage: "allocate a terminal"},
			&cli.StringFlag{Name: "user", Aliases: []string{"u"}, Usage: "run as this `USER` or UID, optionally with :GROUP"},
			&cli.StringSliceFlag{Name: "env", Aliases: []string{"e"}, Usage: "set the variable `NAME=VALUE`, or pass NAME from this environment; can be repeated"},
			&cli.StringFlag{Name: "workdir", Aliases: []string{"w"}, Usage: "working directory of the command in the task"},
			&cli.StringFlag{Name: "container", Aliases: []string{"c"}, Usage: "run in the sidecar `NAME` of the task"},
			resource.ProjectFlag(),
		},
		Action: func(c *cli.Context) error {
			words := c.Args().Slice()
			if len(words) < 2 {
				return ctl.WithHint(ctl.Usagef("missing task or command"), "warrenctl exec TASK -- COMMAND")
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			named, err := resource.ProjectOf(c).Workloads(c.Context, s, words[:1])
			if err != nil {
				return err
			}
			task, err := resource.ResolveTask(c.Context, s, named[0])
			if err != nil {
				return err
			}
			if name := c.String("container"); name != "" {
				o, err := s.Get(c.Context, meta.Key{Kind: v1.TaskKind.Name, Name: task})
				if err := errors.Join(err, resource.CheckContainer(o, name)); err != nil {
					return err
				}
				task = v1.ContainerName(task, name)
			}
			ended := make(chan struct{})
			defer close(ended)
			command := execOptions(p, c, ended)
			code, err := runInTask(p, c.Context, s.Host, task, command)
			switch {
			case errors.Is(err, host.ErrNoCommand):
				return &ctl.ExitError{Err: err, Code: ctl.CodeCommandNotFound, Hint: shellHint(task, command.Args[0])}
			case err != nil:
				return resource.TaskError(c.Context, s, task, err)
			}
			if code == 0 {
				return nil
			}
			return &ctl.ExitError{Code: code}
		},
	}
}

// execOptions returns the command to run. ended is closed when it has ended.
func execOptions(p *ctl.Program, c *cli.Context, ended <-chan struct{}) host.Command {
	x := host.Command{Args: c.Args().Tail(), User: c.String("user"), Dir: c.String("workdir"), TTY: c.Bool("tty"), Stdout: p.RawOutput(),
		Stderr: p.Err}
	for _, v := range c.StringSlice("env") {
		if !strings.Contains(v, "=") {
			v += "=" + p.Getenv(v)
		}
		x.Env = append(x.Env, v)
	}
	if c.Bool("stdin") {
		x.Stdin = input(p, x.TTY, ended)
	}
	return x
}

// input returns the standard input for a command.
func input(p *ctl.Program, tty bool, ended <-chan struct{}) io.Reader {
	if tty && !ctl.IsTerminal(p.In) {
		return &ttyInput{from: p.In, ended: ended}
	}
	return p.In
}

// ttyInput passes an input that is not a terminal to a command with one, and types Ctrl-D at its end. Closing it would hang up
// the terminal and kill the command before it has finished its output.
type ttyInput struct {
	from  io.Reader
	last  byte
	end   []byte          // what to type at the end
	ended <-chan struct{} // closed when the command has ended
}

// Read implements io.Reader.
func (t *ttyInput) Read(b []byte) (int, error) {
	if t.end == nil {
		n, err := t.from.Read(b)
		if n > 0 {
			t.last = b[n-1]
			return n, nil
		}
		if !errors.Is(err, io.EOF) {
			return n, err
		}
		if t.end = []byte("\n\x04"); t.last == '\n' || t.last == 0 { // Ctrl-D ends the input only at the beginning of a line
			t.end = t.end[1:]
		}
	}
	if len(t.end) == 0 {
		<-t.ended
		return 0, io.EOF
	}
	n := copy(b, t.end)
	t.end = t.end[n:]
	return n, nil
}

// shellHint says what to do if an image has no shell.
func shellHint(task, command string) string {
	if base := path.Base(command); base != "sh" && base != "bash" && base != "ash" {
		return ""
	}
	return fmt.Sprintf("warrenctl debug %s -it --image busybox", v1.TaskOf(task))
}

// runInTask runs a command, passes signals on to it, and connects the terminal if it has one.
func runInTask(p *ctl.Program, ctx context.Context, s host.TaskExec, task string, c host.Command) (int, error) {
	if t := p.Terminal; t != nil {
		c.Term, c.Size, c.Events = "xterm-256color", t.Size, t.Events
		return s.Exec(ctx, task, c)
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, slices.Collect(maps.Keys(system.Signals))...)
	defer signal.Stop(signals)
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	ctx = context.WithoutCancel(ctx) // which signals would cancel
	if c.TTY {
		c.Term = os.Getenv("TERM")
		c.Size, _ = terminalSize(p.Out)
	}
	if c.TTY && (c.Stdin != nil || c.Args[0] != host.AttachProgram) { // run -t alone leaves Ctrl-C to this terminal
		restore, err := makeRaw(p.In)
		if err != nil {
			return 0, err
		}
		defer restore()
	}
	events := make(chan host.CommandEvent)
	c.Events = events
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		for {
			select {
			case <-ended:
				return
			case x := <-signals:
				e, ok := signalEvent(p, x, c.TTY)
				if !ok {
					continue
				}
				select {
				case events <- e:
				case <-ended:
				}
			}
		}
	}()
	return s.Exec(ctx, task, c)
}

// signalEvent converts a signal to an event for the command.
func signalEvent(p *ctl.Program, x os.Signal, tty bool) (host.CommandEvent, bool) {
	if system.IsResize(x) {
		size, ok := terminalSize(p.Out)
		return host.CommandEvent{Size: size}, ok && tty
	}
	return host.CommandEvent{Signal: system.Signals[x]}, true
}

// terminalSize returns the size of the terminal of a stream, or else of standard input.
func terminalSize(stream io.Writer) (host.TerminalSize, bool) {
	for _, f := range []any{ctl.UnwrapOutput(stream), os.Stdin} {
		if file, ok := f.(*os.File); ok {
			if width, height, err := term.GetSize(int(file.Fd())); err == nil {
				return host.TerminalSize{Width: uint32(width), Height: uint32(height)}, true //nolint:gosec // it is a terminal's
			}
		}
	}
	return host.TerminalSize{}, false
}

// makeRaw passes all keys on to the other side. restore undoes that. It does nothing if the input is not a terminal.
func makeRaw(in io.Reader) (restore func(), err error) {
	if !ctl.IsTerminal(in) {
		return func() {}, nil
	}
	fd := int(in.(*os.File).Fd()) //nolint:forcetypeassert // a terminal is one
	was, err := term.MakeRaw(fd)
	return func() { _ = term.Restore(fd, was) }, err
}
