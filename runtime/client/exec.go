package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
)

// Exec implements host.TaskExec.
func (h Host) Exec(ctx context.Context, task string, cmd host.Command) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := h.api.Exec(ctx)
	if err != nil {
		return 0, err
	}
	e := &execSession{stream: stream, window: newWindow(rpc.ExecWindow)}
	defer e.window.close()
	// Send returns only io.EOF; the answer has the error.
	start := &rpc.ExecStart{Task: task, Args: cmd.Args, Stdin: cmd.Stdin != nil, Tty: cmd.TTY, Size: rpc.ToSize(cmd.Size), Term: cmd.Term}
	if cmd.User != "" || len(cmd.Env) > 0 || cmd.Dir != "" {
		start.Args, start.As = nil, &rpc.ExecAs{Args: cmd.Args, User: cmd.User, Env: cmd.Env, Dir: cmd.Dir}
	}
	_ = e.send(&rpc.ExecRequest{Start: start})
	if cmd.Stdin != nil {
		go e.input(cmd.Stdin)
	}
	go e.pass(ctx, cmd.Events)
	code, err := e.output(cmd)
	var local *localError
	switch {
	case errors.As(err, &local):
		return 0, local.error
	case err != nil:
		return 0, h.conn.explain(ctx, err)
	}
	return code, nil
}

// localError is an error of this side: output that cannot be written.
type localError struct{ error }

// execSession is a command and its stream.
type execSession struct {
	stream grpc.BidiStreamingClient[rpc.ExecRequest, rpc.ExecResponse]
	sends  sync.Mutex
	window *window
}

func (e *execSession) send(m *rpc.ExecRequest) error {
	e.sends.Lock()
	defer e.sends.Unlock()
	return e.stream.Send(m)
}

// input sends what from has, as far as the window allows.
func (e *execSession) input(from io.Reader) {
	buf := make([]byte, rpc.ExecWindow/2)
	for {
		n, err := from.Read(buf)
		for rest := buf[:n]; len(rest) > 0; {
			room := e.window.take(len(rest))
			if room == 0 || e.send(&rpc.ExecRequest{Stdin: rest[:room]}) != nil {
				return
			}
			rest = rest[room:]
		}
		if err != nil {
			_ = e.send(&rpc.ExecRequest{Eof: true})
			return
		}
	}
}

// pass sends sizes and signals.
func (e *execSession) pass(ctx context.Context, events <-chan host.CommandEvent) {
	for {
		select {
		case <-ctx.Done():
			return
		case x, ok := <-events:
			m := &rpc.ExecRequest{Signal: x.Signal}
			if x.Signal == "" {
				m.Size = rpc.ToSize(x.Size)
			}
			if !ok || e.send(m) != nil {
				return
			}
		}
	}
}

// output writes the output of the command until it has ended.
func (e *execSession) output(cmd host.Command) (int, error) {
	for {
		m, err := e.stream.Recv()
		if err != nil {
			return 0, err
		}
		if err := errors.Join(write(cmd.Stdout, m.GetStdout()), write(cmd.Stderr, m.GetStderr())); err != nil {
			return 0, &localError{err}
		}
		e.window.give(int(m.GetTaken()))
		if m.GetExited() {
			return int(m.GetCode()), nil
		}
	}
}

func write(to io.Writer, b []byte) error {
	if len(b) == 0 || to == nil {
		return nil
	}
	_, err := to.Write(b)
	return err
}

// window is how much may be sent before the other side has taken more.
type window struct {
	mu     sync.Mutex
	change sync.Cond
	free   int
	closed bool
}

func newWindow(size int) *window {
	w := &window{free: size}
	w.change.L = &w.mu
	return w
}

// take waits until something may be sent, and returns how much, at most want; 0 after close.
func (w *window) take(want int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.free == 0 && !w.closed {
		w.change.Wait()
	}
	if w.closed {
		return 0
	}
	n := min(want, w.free)
	w.free -= n
	return n
}

func (w *window) give(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free += n
	w.change.Broadcast()
}

func (w *window) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.change.Broadcast()
}

// DialTask implements host.TaskExec, with a connection through the node.
func (h Host) DialTask(ctx context.Context, task string, port int) (net.Conn, error) {
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	release := context.AfterFunc(ctx, cancel) // until it is open; then it lives until it is closed
	defer release()
	stream, err := h.api.Forward(own)
	if err == nil {
		_ = stream.Send(&rpc.ForwardRequest{Start: &rpc.ForwardStart{Task: task, Port: uint32(port)}})
		_, err = stream.Recv()
	}
	if err != nil {
		defer cancel()
		return nil, h.conn.explain(ctx, err)
	}
	return &tunnel{conn: h.conn, ctx: own, cancel: cancel, stream: stream, name: address(fmt.Sprintf("%s:%d", task, port))}, nil
}

// tunnel is a connection through a stream. It has no deadlines.
type tunnel struct {
	conn   *Conn
	ctx    context.Context
	cancel context.CancelFunc
	stream grpc.BidiStreamingClient[rpc.ForwardRequest, rpc.ForwardResponse]
	name   address
	rest   []byte
	ended  error
}

// Read implements net.Conn.
func (t *tunnel) Read(b []byte) (int, error) {
	for len(t.rest) == 0 && t.ended == nil {
		m, err := t.stream.Recv()
		switch {
		case errors.Is(err, io.EOF) || err == nil && m.GetEof():
			t.ended = io.EOF
		case err != nil:
			t.ended = t.conn.explain(t.ctx, err)
		}
		t.rest = m.GetData()
	}
	n := copy(b, t.rest)
	t.rest = t.rest[n:]
	if n == 0 {
		return 0, t.ended
	}
	return n, nil
}

// Write implements net.Conn.
func (t *tunnel) Write(b []byte) (int, error) {
	for n := 0; n < len(b); n += rpc.StreamChunk {
		if err := t.stream.Send(&rpc.ForwardRequest{Data: b[n:min(n+rpc.StreamChunk, len(b))]}); err != nil {
			return n, io.ErrClosedPipe
		}
	}
	return len(b), nil
}

// CloseWrite closes the connection for writing.
func (t *tunnel) CloseWrite() error { return t.stream.CloseSend() }

// Close implements net.Conn.
func (t *tunnel) Close() error {
	t.cancel()
	return nil
}

// LocalAddr implements net.Conn.
func (t *tunnel) LocalAddr() net.Addr { return address(t.conn.target) }

// RemoteAddr implements net.Conn.
func (t *tunnel) RemoteAddr() net.Addr { return t.name }

// SetDeadline implements net.Conn.
func (t *tunnel) SetDeadline(time.Time) error { return os.ErrNoDeadline }

// SetReadDeadline implements net.Conn.
func (t *tunnel) SetReadDeadline(time.Time) error { return os.ErrNoDeadline }

// SetWriteDeadline implements net.Conn.
func (t *tunnel) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }

// address is the name of an end of a tunnel.
type address string

// Network implements net.Addr.
func (address) Network() string { return "warren" }

// String implements net.Addr.
func (a address) String() string { return string(a) }

// ReadFiles implements host.TaskExec.
func (h Host) ReadFiles(ctx context.Context, task, path string, to io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, err := h.api.ReadFiles(ctx, &rpc.ReadFilesRequest{Task: task, Path: path}, grpc.ForceCodecV2(rpc.Codec))
	if err != nil {
		return err
	}
	for next := rpc.Reuse(&rpc.ReadFilesResponse{}, "data"); ; {
		if err := in.RecvMsg(next); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if _, err := to.Write(next.Data); err != nil {
			return err
		}
	}
}

// WriteFiles implements host.TaskExec.
func (h Host) WriteFiles(ctx context.Context, task, path, name string, from io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, err := h.api.WriteFiles(ctx)
	if err != nil {
		return h.conn.explain(ctx, err)
	}
	m := &rpc.WriteFilesRequest{Start: &rpc.WriteFilesStart{Task: task, Path: path, Name: name}}
	buf := make([]byte, rpc.VolumeChunk)
	for sent := out.Send(m); sent == nil; { // Send returns only io.EOF; the answer has the error
		n, err := io.ReadFull(from, buf)
		if n > 0 {
			sent = out.Send(&rpc.WriteFilesRequest{Data: buf[:n]})
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	_, err = out.CloseAndRecv()
	return h.conn.explain(ctx, err)
}

// Usage implements host.Meter.
func (h Host) Usage(ctx context.Context) (host.Usage, error) {
	r, err := h.api.Usage(ctx, &rpc.UsageRequest{})
	return r.Usage(), err
}
