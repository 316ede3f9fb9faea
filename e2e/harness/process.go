//go:build e2e

package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// Transcript collects text from other goroutines.
type Transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (t *Transcript) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(b)
}

// String returns the text so far.
func (t *Transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// Process is a program in the background. Its Transcript gets those outputs that the command does not send elsewhere.
type Process struct {
	Waiter
	Transcript
	Cmd *exec.Cmd

	read  int // bytes of the Transcript that AwaitLine has passed
	ended chan struct{}
	err   error
}

// Begin starts a command. When the test ends the program is killed, and a failed test shows the end of its output.
func Begin(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	p := start(Waiter{T: t}, cmd)
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		if r := p.Wait(); t.Failed() {
			t.Logf("end of the output of %s:\n%s", r.command, tail(r.Out))
		}
	})
	return p
}

// Begin starts warrenctl in the background, where it may run for as long as the test.
func (n *Node) Begin(args ...string) *Process {
	n.T.Helper()
	p := Begin(n.T, n.command(context.Background(), n.Binary("warrenctl"), args...))
	p.Waiter = n.Waiter
	return p
}

func start(w Waiter, cmd *exec.Cmd) *Process {
	w.T.Helper()
	p := &Process{Waiter: w, Cmd: cmd, ended: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = &p.Transcript
	}
	if cmd.Stderr == nil {
		cmd.Stderr = &p.Transcript
	}
	Must(w.T, cmd.Start())
	go func() {
		p.err = cmd.Wait()
		close(p.ended)
	}()
	return p
}

// HasEnded reports whether the program has ended.
func (p *Process) HasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Wait waits for the end of the program, for as long as Node.Run would. The result has the Transcript as its Out.
func (p *Process) Wait() Result {
	p.T.Helper()
	patient := p.Waiter
	patient.Limit = 2 * p.limit()
	patient.Await(describe(p.Cmd)+" ends", p.HasEnded)
	r := resultOf(p.T, p.Cmd, p.err)
	r.Out = p.String()
	return r
}

// Stop sends a signal, and waits for the end of the program.
func (p *Process) Stop(signal os.Signal) Result {
	p.T.Helper()
	_ = p.Cmd.Process.Signal(signal) // if it has ended, the result says how
	return p.Wait()
}

// AwaitLine waits for a line that matches a pattern, and returns it. The next call begins after that line.
func (p *Process) AwaitLine(pattern string) (found string) {
	p.T.Helper()
	want := regexp.MustCompile(pattern)
	p.Await(fmt.Sprintf("%s prints %q", describe(p.Cmd), pattern), func() bool {
		for line := range strings.Lines(p.String()[p.read:]) {
			if !strings.HasSuffix(line, "\n") {
				break
			}
			p.read += len(line)
			if found = strings.TrimRight(line, "\r\n"); want.MatchString(found) {
				return true
			}
		}
		return false
	})
	return found
}
