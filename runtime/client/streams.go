package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
)

// Invoke implements grpc.ClientConnInterface, so that a Conn serves any client of package rpc. Errors are those of the
// other side, or say what is wrong with the connection.
func (c *Conn) Invoke(ctx context.Context, method string, request, answer any, opts ...grpc.CallOption) error {
	return c.explain(ctx, c.transport.Invoke(ctx, method, request, answer, opts...))
}

// NewStream implements grpc.ClientConnInterface, like Invoke.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	s, err := c.transport.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, c.explain(ctx, err)
	}
	return explainedStream{s, func(err error) error { return c.explain(ctx, err) }}, nil
}

type explainedStream struct {
	grpc.ClientStream
	explain func(error) error
}

// RecvMsg implements grpc.ClientStream.
func (s explainedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	return s.explain(err)
}

// receive makes a call and calls take for each message of its answer, until the answer ends or take returns an error.
func receive[R, M any](ctx context.Context, c *Conn, call func(context.Context, *R, ...grpc.CallOption) (grpc.ServerStreamingClient[M], error), r *R, take func(*M) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, err := call(ctx, r)
	for err == nil {
		var m *M
		if m, err = in.Recv(); err != nil {
			break
		}
		if err := take(m); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return c.explain(ctx, err)
}

// writeData returns a function for receive that writes the data of messages.
func writeData[M interface{ GetData() []byte }](w io.Writer) func(M) error {
	return func(m M) error {
		_, err := w.Write(m.GetData())
		return err
	}
}

// sendChunks sends the data of a reader. An error of send only means that the answer has an error.
func sendChunks(from io.Reader, what string, send func([]byte) error) error {
	buf := make([]byte, rpc.ChunkSize)
	for {
		n, err := from.Read(buf)
		if n > 0 && send(buf[:n]) != nil || errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the %s: %w", what, err)
		}
	}
}
