//go:build e2e

package harness

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Result is how a program has ended.
type Result struct {
	Out, Stderr string
	Code        int   // the exit code, or -1 if there is none
	Err         error // nil after a success

	t       testing.TB
	command string
}

// OK reports whether the program has succeeded.
func (r Result) OK() bool { return r.Err == nil }

// Text returns all that the program has printed.
func (r Result) Text() string { return r.Out + r.Stderr }

// String describes the run for the message of a failure.
func (r Result) String() string {
	if r.OK() {
		return r.command + ": success\n" + r.Text()
	}
	return fmt.Sprintf("%s: %v\n%s", r.command, r.Err, r.Text())
}

// Must ends the test unless the program has succeeded.
func (r Result) Must() Result {
	r.t.Helper()
	if !r.OK() {
		r.t.Fatal(r)
	}
	return r
}

// Want ends the test unless the program has ended with an exit code, and has printed some words.
func (r Result) Want(code int, words string) Result {
	r.t.Helper()
	if r.Code != code || !strings.Contains(r.Text(), words) {
		r.t.Fatalf("want the exit code %d and %q from %s", code, words, r)
	}
	return r
}

// Run runs a command that the test has prepared to its end.
func Run(t testing.TB, cmd *exec.Cmd) Result {
	var out, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &stderr
	err := cmd.Run()
	r := resultOf(t, cmd, err)
	r.Out, r.Stderr = out.String(), stderr.String()
	return r
}

func resultOf(t testing.TB, cmd *exec.Cmd, err error) Result {
	return Result{Code: cmd.ProcessState.ExitCode(), Err: err, t: t, command: describe(cmd)}
}

// entering matches the part of a command that enters a host, and the directory of its program.
var entering = regexp.MustCompile(`^nsenter --net=\S*-(\w+) -- (\S*/)?`)

func describe(cmd *exec.Cmd) string {
	return entering.ReplaceAllString(strings.Join(cmd.Args, " "), "$1: ")
}

// Local runs a program outside of all hosts, for as long as it takes.
func Local(t testing.TB, program string, args ...string) Result {
	return Run(t, exec.Command(program, args...))
}

// Program prepares a program that runs on the host with the node's environment, for ten minutes at most.
func (n *Node) Program(program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	n.T.Cleanup(cancel)
	return n.command(ctx, program, args...)
}

func (n *Node) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := n.Command(ctx, program, args...)
	cmd.Env = append(cmd.Env, n.Env...)
	return cmd
}

// Run runs a program on the host to its end, for at most twice the limit of a wait.
func (n *Node) Run(stdin, program string, args ...string) Result {
	ctx, cancel := context.WithTimeout(context.Background(), 2*n.limit())
	defer cancel()
	cmd := n.command(ctx, program, args...)
	cmd.Stdin = strings.NewReader(stdin)
	return Run(n.T, cmd)
}

// Warren runs a command of warren that ends, such as stop or reset.
func (n *Node) Warren(args ...string) Result { return n.Run("", n.Binary("warren"), args...) }

// Feed runs warrenctl with a standard input.
func (n *Node) Feed(stdin string, args ...string) Result {
	return n.Run(stdin, n.Binary("warrenctl"), args...)
}

// Try runs warrenctl, which may fail.
func (n *Node) Try(args ...string) Result { return n.Feed("", args...) }

// Ctl runs warrenctl, which must succeed, and returns its standard output.
func (n *Node) Ctl(args ...string) string {
	n.T.Helper()
	return n.Try(args...).Must().Out
}

// Apply applies a manifest, which must succeed.
func (n *Node) Apply(yaml string, flags ...string) {
	n.T.Helper()
	n.Feed(yaml, append([]string{"apply", "-f", "-"}, flags...)...).Must()
}

// AwaitCtl repeats warrenctl until it succeeds.
func (n *Node) AwaitCtl(args ...string) {
	n.T.Helper()
	n.AwaitSeeing("warrenctl succeeds", func() (string, bool) {
		r := n.Try(args...)
		return r.String(), r.OK()
	})
}

// AwaitOutput repeats warrenctl until its standard output matches a pattern, and returns that.
func (n *Node) AwaitOutput(pattern string, args ...string) string {
	n.T.Helper()
	return n.AwaitText(pattern, func() string { return n.Try(args...).Out })
}

// AwaitSaying is AwaitOutput for all that warrenctl prints, including its notes and errors.
func (n *Node) AwaitSaying(pattern string, args ...string) string {
	n.T.Helper()
	return n.AwaitText(pattern, func() string { return n.Try(args...).Text() })
}
