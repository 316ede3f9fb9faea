package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// command is a program that a step runs.
type command struct {
	args     []string
	env      []string // beside this process's
	dir      string
	idle     bool // it only gets processor time that nothing else wants
	compiles bool // it runs Go's tools and no test
}

// compilerMemory saves the compiler a fifth of its time. Tests and nodes must not inherit it.
const compilerMemory = "GOGC=400"

// lowestPriority runs its arguments. Linux shares the processor between sessions first, so nice alone has no effect on other sessions.
const lowestPriority = `{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"`

// run runs the command in a session of its own, and returns the processor time that it used.
func (c command) run(ctx context.Context, out io.Writer) (time.Duration, error) {
	args := c.args
	if c.idle {
		args = append([]string{"sh", "-c", lowestPriority, "sh"}, args...)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, out, out
	// This machine's own settings are not for the tests.
	cmd.Env = append(append(cmd.Environ(), "GOARCH=", "WARREN_NODE_CONFIG="), c.env...)
	if c.compiles {
		cmd.Env = append(cmd.Env, compilerMemory)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = 20 * time.Second
	err := cmd.Run()
	if cmd.ProcessState == nil {
		return 0, err
	}
	if cmd.ProcessState.Success() {
		err = nil // also if a process that it left behind still holds its output
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

// step runs a command as a step, and reports whether it succeeded. Its output is shown only if it fails.
func (r *runner) step(ctx context.Context, name string, c command) bool {
	if ctx.Err() != nil {
		return false
	}
	s := r.report.begin(name)
	var out strings.Builder
	cpu, err := c.run(ctx, &out)
	if err != nil {
		s.fail(strings.Join(c.args, " ")+": "+err.Error(), out.String())
	}
	return s.end(cpu)
}

// tags returns the build tags of hack/env and one more. The flag -tags replaces those in GOFLAGS, which would rebuild the dependencies.
func tags(more string) string {
	for flag := range strings.FieldsSeq(os.Getenv("GOFLAGS")) {
		if list, ok := strings.CutPrefix(flag, "-tags="); ok {
			return list + "," + more
		}
	}
	return more
}
