package taskexec

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"

	"warren.io/warren/runtime/internal/delay"
)

// stalledShim has the last output of a command that has ended. Until resumeAt it neither passes that on nor answers.
type stalledShim struct {
	client.Process
	resumeAt time.Time
	pipes    *shimPipes
}

func (s stalledShim) IO() cio.IO { return s.pipes }

func (s stalledShim) Status(ctx context.Context) (client.Status, error) {
	if !delay.Sleep(ctx, time.Until(s.resumeAt)) {
		return client.Status{}, ctx.Err()
	}
	return client.Status{Status: client.Stopped}, nil
}

type shimPipes struct {
	cio.IO
	open   context.Context //nolint:containedctx // ends when the pipes are closed
	cancel context.CancelFunc
}

func (p *shimPipes) Wait()   { <-p.open.Done() }
func (p *shimPipes) Cancel() { p.cancel() }

func TestDrain(t *testing.T) {
	const last = "the last line\n"
	for name, c := range map[string]struct {
		stall    time.Duration
		heldOpen bool // by a process that the command has left
		want     string
	}{
		"the output is held open":            {heldOpen: true, want: last},
		"the shim is slow":                   {stall: 5 * time.Second, want: last},
		"the shim is slow and it stays open": {stall: 5 * time.Second, heldOpen: true, want: last},
		"the shim hangs":                     {stall: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pipes := &shimPipes{}
				pipes.open, pipes.cancel = context.WithCancel(t.Context())
				shim := stalledShim{resumeAt: time.Now().Add(c.stall), pipes: pipes}
				e := &execution{tasks: Tasks{Config{Context: t.Context()}}, process: shim}
				var got strings.Builder
				go func() {
					if delay.Sleep(pipes.open, c.stall) {
						_, _ = io.WriteString(e.output.writer(&got), last)
					}
					if !c.heldOpen {
						pipes.Cancel()
					}
				}()
				err := e.drain(t.Context())
				synctest.Wait()
				if complete := c.want != ""; got.String() != c.want || (err == nil) != complete {
					t.Errorf("output %q with error %v, want %q and an error only if it is incomplete", &got, err, c.want)
				}
			})
		})
	}
}
