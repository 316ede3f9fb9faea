package tasks

import (
	"context"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/host"
)

// Attach starts the program of a task that waits for a client, connected as exec connects a command, and returns its exit code.
func Attach(p *ctl.Program, ctx context.Context, s host.TaskExec, task string, stdin, tty bool) (int, error) {
	ended := make(chan struct{})
	defer close(ended)
	c := host.Command{Args: []string{host.AttachProgram}, TTY: tty, Stdout: p.RawOutput(), Stderr: p.Err}
	if stdin {
		c.Stdin = input(p, tty, ended)
	}
	return runInTask(p, ctx, s, task, c)
}
