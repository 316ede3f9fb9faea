package taskexec

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/readiness"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/internal/chans"
)

// Prober runs the probes of a task that are commands. For each command one process of ours stays in the task, and starts the command whenever it is
// told to: see init/init.c.
type Prober struct {
	tasks Tasks
	task  string
	life  context.Context //nolint:containedctx // that of the task's process

	mu  sync.Mutex
	all map[string]*probeProcess // by command
}

type probeProcess struct {
	mu      sync.Mutex // one probe at a time
	e       *execution // nil if it does not run
	trigger *io.PipeWriter
	codes   chan byte
	output  OutputTail
	ended   chan struct{}
}

// NewProber returns one for a task whose process ends with life.
func (t Tasks) NewProber(life context.Context, task string) *Prober {
	return &Prober{tasks: t, task: task, life: life, all: map[string]*probeProcess{}}
}

// The output of a command may come after its exit code. A command that fails silently is waited for every time, so the
// longer delay is only for one that had something to say in its previous run.
const (
	outputDelay         = 20 * time.Millisecond
	expectedOutputDelay = 500 * time.Millisecond
)

// Run runs a command, and kills it when ctx ends. It returns the exit code and the end of the output.
func (p *Prober) Run(ctx context.Context, command []string) (int, string, error) {
	key := fmt.Sprintf("%q", command)
	p.mu.Lock()
	x := p.all[key]
	if x == nil {
		x = &probeProcess{}
		p.all[key] = x
	}
	p.mu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.e == nil {
		switch err := p.start(ctx, x, command); {
		case err == nil:
		case errors.Is(err, host.ErrNoCommand), ctx.Err() != nil:
			return 0, "", err
		case errors.Is(err, host.ErrNotRunning): // the end of the task is reported anyway
			return 0, "", fmt.Errorf("%w: %w", readiness.ErrUnsure, err)
		default:
			return 0, "", readiness.Obstacle{Cause: err}
		}
	}
	delay := outputDelay
	if x.output.String() != "" {
		delay = expectedOutputDelay
	}
	x.output.reset()
	if _, err := x.trigger.Write([]byte{1}); err != nil {
		return 0, "", p.lost(x)
	}
	select {
	case code := <-x.codes:
		if code != 0 && x.output.String() == "" {
			select {
			case <-x.output.written:
			case <-time.After(delay):
			}
		}
		return int(code), x.output.String(), nil
	case <-x.ended:
		return 0, "", p.lost(x)
	case <-ctx.Done():
		x.e.killSession()
		select {
		case <-x.codes: // that it was killed
		case <-x.ended:
			x.e = nil
		case <-time.After(stepTimeout):
			_ = x.trigger.Close()
			x.e = nil
		}
		return 0, "", context.Cause(ctx)
	}
}

// lost forgets a process that has ended. The next probe starts another one, if the task still runs.
func (p *Prober) lost(x *probeProcess) error {
	_ = x.trigger.Close()
	x.e = nil
	if p.life.Err() != nil {
		return context.Cause(p.life)
	}
	return readiness.Obstacle{Cause: errors.New("its process has exited")}
}

func (p *Prober) start(ctx context.Context, x *probeProcess, command []string) error {
	in, trigger := io.Pipe()
	codes, ended := make(chan byte, 1), make(chan struct{})
	x.output.written = make(chan struct{}, 1)
	e, err := p.tasks.start(ctx, p.task, host.Command{Args: append([]string{runtimespec.InitPath, "-s", "--"}, command...), Stdin: in, Stdout: &x.output, Stderr: exitCodes(codes)})
	if err != nil {
		return err
	}
	x.e, x.trigger, x.codes, x.ended = e, trigger, codes, ended
	p.tasks.Go(func() {
		_, _ = e.wait(p.life)
		_ = in.CloseWithError(io.ErrClosedPipe)
		close(ended)
	})
	return nil
}

// exitCodes receives exit codes, one in each byte.
type exitCodes chan byte

// Write implements io.Writer.
func (c exitCodes) Write(b []byte) (int, error) {
	for _, code := range b {
		select {
		case c <- code:
		default: // nobody waits for it any more
		}
	}
	return len(b), nil
}

// OutputTail keeps the end of what is written to it.
type OutputTail struct {
	mu      sync.Mutex
	text    []byte
	written chan struct{}
}

const maxOutputTail = 4096

// Write implements io.Writer.
func (t *OutputTail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-maxOutputTail):]
	chans.Notify(t.written)
	return len(b), nil
}

func (t *OutputTail) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = t.text[:0]
	select {
	case <-t.written:
	default:
	}
}

// String implements fmt.Stringer.
func (t *OutputTail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
