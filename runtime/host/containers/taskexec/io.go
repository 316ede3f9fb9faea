package taskexec

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
)

// streams connects a command with its caller.
func (e *execution) streams() []cio.Opt {
	var in io.Reader
	if e.command.Stdin != nil {
		in = &eofReader{e.command.Stdin, e.closeInput}
	}
	opts := []cio.Opt{cio.WithStreams(in, e.output.writer(e.command.Stdout), e.output.writer(e.command.Stderr)), cio.WithFIFODir(e.dir)}
	if e.command.TTY {
		opts = append(opts, cio.WithTerminal)
	}
	return opts
}

// eofReader calls a function at the end of the input.
type eofReader struct {
	io.Reader
	atEOF func()
}

// Read implements io.Reader.
func (r *eofReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if err != nil && n == 0 {
		r.atEOF()
	}
	return n, err
}

// closeInput makes the shim close its own end of the pipe. Otherwise the command would never see the end.
func (e *execution) closeInput() {
	select {
	case <-e.started:
	case <-time.After(stepTimeout):
		return
	}
	ctx, cancel := e.tasks.step()
	defer cancel()
	_ = e.process.CloseIO(ctx, client.WithStdinCloser) // fails if the command has ended
}

// drain waits for the end of the output. It waits for a slow reader and a slow shim, but not for a pipe in which nothing happens.
// It counts answers of the shim rather than time, since nothing happens in any pipe while the machine stalls.
func (e *execution) drain(ctx context.Context) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		e.process.IO().Wait()
	}()
	defer e.process.IO().Cancel()
	written := e.output.ended.Load()
	for idle := 0; idle < idlePolls; {
		select {
		case <-ended:
			return nil
		case <-time.After(idleTimeout / idlePolls):
		}
		switch {
		case e.output.begun.Load() != written:
			idle, written = 0, e.output.ended.Load()
		case e.shimHangs(ctx):
			return fmt.Errorf("the output may be incomplete: %w", errShimHangs)
		default:
			idle++
		}
	}
	return nil
}

// shimHangs reports whether the shim gives no answer in stepTimeout. Any answer will do.
func (e *execution) shimHangs(ctx context.Context) bool {
	step, cancel := context.WithTimeout(e.tasks.Context, stepTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	_, _ = e.process.Status(step)
	return errors.Is(step.Err(), context.DeadlineExceeded)
}

// activity counts writes.
type activity struct{ begun, ended atomic.Int64 }

func (a *activity) writer(to io.Writer) io.Writer {
	if to == nil {
		to = io.Discard
	}
	return &activeWriter{Writer: to, activity: a}
}

// activeWriter drops what it gets once its writer has failed: the pipe has to be read to its end, or the shim waits for it.
type activeWriter struct {
	io.Writer
	*activity
	failed bool
}

// Write implements io.Writer.
func (w *activeWriter) Write(b []byte) (int, error) {
	w.begun.Add(1)
	defer w.ended.Add(1)
	if !w.failed {
		_, err := w.Writer.Write(b)
		w.failed = err != nil
	}
	return len(b), nil
}
