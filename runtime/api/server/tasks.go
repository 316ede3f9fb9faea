package server

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

type execStream = grpc.BidiStreamingServer[rpc.ExecRequest, rpc.ExecResponse]

// enter returns the machine of a task, if the caller may enter that task.
func (s warrenServer) enter(ctx context.Context, task, what string) (host.API, error) {
	if err := s.access.CheckEnter(ctx, task); err != nil {
		return nil, err
	}
	return s.machines.ofTask(ctx, task, what)
}

// Exec implements the API.
func (s warrenServer) Exec(stream execStream) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start := first.GetStart()
	if start.GetTask() == "" || len(start.GetArgs())+len(start.GetAs().GetArgs()) == 0 {
		return rpc.Invalid("exec: a task and a command are required")
	}
	h, err := s.enter(stream.Context(), start.GetTask(), "exec")
	if err != nil {
		return err
	}
	ctx, done := s.life.with(stream.Context())
	defer done()
	e := &execSession{stream: stream, events: make(chan host.CommandEvent, 16)}
	e.stdin = newInputBuffer(rpc.ExecWindow, e.acknowledge)
	defer e.stdin.close(io.ErrClosedPipe)
	go e.receive(ctx)
	code, err := h.Exec(ctx, start.GetTask(), e.command(start))
	if err == nil {
		err = context.Cause(ctx) // the command was killed
	}
	if err != nil {
		return err
	}
	return e.send(&rpc.ExecResponse{Exited: true, Code: int32(code)})
}

// execSession is a command and its stream.
type execSession struct {
	stream execStream
	sends  sync.Mutex
	stdin  *inputBuffer
	events chan host.CommandEvent
}

func (e *execSession) command(start *rpc.ExecStart) host.Command {
	c := host.Command{
		Args: start.GetArgs(), TTY: start.GetTty(), Size: start.GetSize().Host(), Term: start.GetTerm(), Events: e.events,
		Stdout: chunkWriter(func(b []byte) error { return e.send(&rpc.ExecResponse{Stdout: b}) }),
		Stderr: chunkWriter(func(b []byte) error { return e.send(&rpc.ExecResponse{Stderr: b}) }),
	}
	if as := start.GetAs(); as != nil {
		c.Args, c.User, c.Env, c.Dir = as.GetArgs(), as.GetUser(), as.GetEnv(), as.GetDir()
	}
	if start.GetStdin() {
		c.Stdin = e.stdin
	}
	return c
}

func (e *execSession) send(m *rpc.ExecResponse) error {
	e.sends.Lock()
	defer e.sends.Unlock()
	return e.stream.Send(m)
}

func (e *execSession) acknowledge(n int) { _ = e.send(&rpc.ExecResponse{Taken: int64(n)}) }

// receive passes on input, sizes and signals. It never waits for the command to read, so that signals get through.
func (e *execSession) receive(ctx context.Context) {
	m := &rpc.ExecRequest{}
	for input := rpc.Reuse(m, "stdin"); ; {
		if err := e.stream.RecvMsg(input); err != nil {
			e.stdin.close(io.EOF)
			return
		}
		if err := e.stdin.put(input.Data); err != nil {
			return
		}
		if m.GetEof() {
			e.stdin.close(io.EOF)
		}
		if m.GetSize() == nil && m.GetSignal() == "" {
			continue
		}
		if !chans.Send(ctx, e.events, host.CommandEvent{Size: m.GetSize().Host(), Signal: m.GetSignal()}) {
			return
		}
	}
}

// chunkWriter is a writer that passes data on in chunks of limited size.
type chunkWriter func([]byte) error

// Write implements io.Writer.
func (s chunkWriter) Write(b []byte) (int, error) { return sendChunks(b, rpc.StreamChunk, s) }

// bulkWriter is a chunkWriter with larger chunks.
type bulkWriter func([]byte) error

// Write implements io.Writer.
func (s bulkWriter) Write(b []byte) (int, error) { return sendChunks(b, rpc.VolumeChunk, s) }

// sendChunks sends b in parts of at most size bytes, and returns how many bytes it has sent.
func sendChunks(b []byte, size int, send func([]byte) error) (n int, _ error) {
	for part := range slices.Chunk(b, size) {
		if err := send(part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// errWindowExceeded ends the input of a client that sends more than the window allows.
var errWindowExceeded = errors.New("more input than the window allows")

// inputBuffer holds input until it is read: never more than its size, since the sender knows how much was taken.
type inputBuffer struct {
	mu     sync.Mutex
	change sync.Cond
	data   bytes.Buffer
	size   int
	taken  int   // and not yet told
	err    error // returned by Read when data is empty
	took   func(int)
}

func newInputBuffer(size int, took func(int)) *inputBuffer {
	i := &inputBuffer{size: size, took: took}
	i.change.L = &i.mu
	return i
}

func (i *inputBuffer) put(b []byte) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.data.Len()+len(b) > i.size {
		i.err = errWindowExceeded
	}
	if i.err == nil {
		i.data.Write(b)
	}
	i.change.Broadcast()
	if errors.Is(i.err, io.EOF) {
		return nil
	}
	return i.err
}

// close makes Read return err after the data that is there. Only the first call counts.
func (i *inputBuffer) close(err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.err == nil {
		i.err = err
	}
	i.change.Broadcast()
}

// Read implements io.Reader.
func (i *inputBuffer) Read(b []byte) (int, error) {
	i.mu.Lock()
	for i.data.Len() == 0 && i.err == nil {
		i.change.Wait()
	}
	n, _ := i.data.Read(b)
	err, told := i.err, 0
	if i.taken += n; i.taken >= i.size/4 { // the sender has room until then
		told, i.taken = i.taken, 0
	}
	i.mu.Unlock()
	if n == 0 {
		return 0, err
	}
	if told > 0 {
		i.took(told)
	}
	return n, nil
}

// Forward implements the API.
func (s warrenServer) Forward(stream grpc.BidiStreamingServer[rpc.ForwardRequest, rpc.ForwardResponse]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	h, err := s.enter(stream.Context(), first.GetStart().GetTask(), "port-forward")
	if err != nil {
		return err
	}
	ctx, done := s.life.with(stream.Context())
	defer done()
	conn, err := h.DialTask(ctx, first.GetStart().GetTask(), int(first.GetStart().GetPort()))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	release := context.AfterFunc(ctx, func() { _ = conn.Close() }) // ends both directions
	defer release()
	if err := stream.Send(&rpc.ForwardResponse{}); err != nil {
		return err
	}
	in := make(chan error, 1)
	go func() { in <- intoTask(conn, newStreamReader(first.GetData(), stream.Recv)) }()
	err = fromTask(conn, stream.Send)
	if err == nil {
		err = <-in
	}
	if err == nil {
		err = context.Cause(ctx)
	}
	return err
}

// intoTask copies data until the other side has closed, even if only for writing, or until the task takes no more.
func intoTask(to net.Conn, from io.Reader) error {
	if _, err := io.CopyBuffer(onlyWriter{to}, from, make([]byte, rpc.StreamChunk)); err != nil {
		_ = to.Close() // ends the other direction
		return err
	}
	if half, ok := to.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // fails if the task has closed it
		return nil
	}
	return to.Close()
}

// onlyWriter hides methods that io.Copy would use in place of the buffer.
type onlyWriter struct{ io.Writer }

func fromTask(from net.Conn, send func(*rpc.ForwardResponse) error) error {
	buf := make([]byte, rpc.StreamChunk)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if err := send(&rpc.ForwardResponse{Data: buf[:n]}); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return send(&rpc.ForwardResponse{Eof: true})
		}
		if err != nil {
			return err
		}
	}
}

// ReadFiles implements the API.
func (s warrenServer) ReadFiles(r *rpc.ReadFilesRequest, out grpc.ServerStreamingServer[rpc.ReadFilesResponse]) error {
	h, err := s.enter(out.Context(), r.GetTask(), "files")
	if err != nil {
		return err
	}
	to := bufio.NewWriterSize(bulkWriter(func(b []byte) error { return out.Send(&rpc.ReadFilesResponse{Data: b}) }), rpc.VolumeChunk)
	ctx, done := s.life.with(out.Context())
	defer done()
	if err := h.ReadFiles(ctx, r.GetTask(), r.GetPath(), to); err != nil {
		return err
	}
	return to.Flush()
}

// WriteFiles implements the API.
func (s warrenServer) WriteFiles(in grpc.ClientStreamingServer[rpc.WriteFilesRequest, rpc.WriteFilesResponse]) error {
	first, err := in.Recv()
	if err != nil {
		return err
	}
	start := first.GetStart()
	h, err := s.enter(in.Context(), start.GetTask(), "files")
	if err != nil {
		return err
	}
	ctx, done := s.life.with(in.Context())
	defer done()
	next := rpc.Reuse(&rpc.WriteFilesRequest{}, "data")
	archive := &streamReader{rest: first.GetData(), recv: func() ([]byte, error) {
		if err := in.RecvMsg(next); err != nil {
			return nil, err
		}
		return next.Data, nil
	}}
	err = h.WriteFiles(ctx, start.GetTask(), start.GetPath(), start.GetName(), archive)
	if err != nil {
		return err
	}
	return in.SendAndClose(&rpc.WriteFilesResponse{})
}

// Usage implements the API.
func (s warrenServer) Usage(ctx context.Context, _ *rpc.UsageRequest) (*rpc.UsageResponse, error) {
	h, err := s.machines.ofNode(ctx, "usage")
	if err != nil {
		return nil, err
	}
	u, err := h.Usage(ctx)
	if err != nil {
		return nil, err
	}
	return rpc.ToUsage(u), nil
}
