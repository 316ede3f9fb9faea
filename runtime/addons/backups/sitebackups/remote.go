package sitebackups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/store"
)

const (
	// chunkSize keeps messages below the size for which gRPC takes a large buffer.
	chunkSize = 28 << 10
	// maxObject bounds the memory that a call takes on the nodes that it passes.
	maxObject = 64 << 20
)

// remote is a target on another node.
type remote struct {
	dial  func(node string) (rpc.BackupObjectsClient, error)
	limit *rate.Limiter // may be nil

	node, url      string
	target, volume string
	proof          []byte
}

type responses = grpc.ServerStreamingClient[rpc.BackupObjectResponse]

func (r remote) request(name string, offset, length int64) *rpc.BackupObjectRequest {
	return &rpc.BackupObjectRequest{
		Url: r.url, Target: r.target, Volume: r.volume, Proof: r.proof, Name: name, Offset: offset, Length: length,
	}
}

// call gives the errors of a call the kinds that targets have. It does not retry, since the next round resumes.
func (r remote) call(ctx context.Context, do func(context.Context, rpc.BackupObjectsClient) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := r.dial(r.node)
	if err != nil {
		return fmt.Errorf("%w: node %s is not connected", target.ErrUnreachable, r.node)
	}
	err = do(ctx, c)
	if err == nil || errors.As(err, new(remoteError)) {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	kind := target.ErrUnreachable
	if theirs, ok := rpc.FromStatus(err); ok && errors.Is(theirs, store.ErrForbidden) {
		kind = target.ErrDenied
	}
	return fmt.Errorf("%s: %w: %s", r.url, kind, status.Convert(err).Message())
}

// Put implements target.Target.
func (r remote) Put(ctx context.Context, name string, data []byte) error {
	return r.call(ctx, func(ctx context.Context, c rpc.BackupObjectsClient) error {
		out, err := c.Put(ctx)
		if err != nil {
			return err
		}
		err = out.Send(r.request(name, 0, int64(len(data))))
		for chunk := range slices.Chunk(data, chunkSize) {
			if err == nil && r.limit != nil {
				err = r.limit.WaitN(ctx, len(chunk))
			}
			if err == nil {
				err = out.Send(&rpc.BackupObjectRequest{Data: chunk})
			}
		}
		if err != nil && !errors.Is(err, io.EOF) { // else the answer has the cause
			return err
		}
		return errorOf(out.CloseAndRecv())
	})
}

// Get implements target.Target.
func (r remote) Get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = r.call(ctx, func(ctx context.Context, c rpc.BackupObjectsClient) error {
		in, err := c.Get(ctx, r.request(name, offset, length))
		if err != nil {
			return err
		}
		all, err := receive(in)
		data = all.GetData()
		return err
	})
	return data, err
}

// List implements target.Target.
func (r remote) List(ctx context.Context, folder string, each func(target.Object) error) error {
	var all *rpc.BackupObjectResponse
	err := r.call(ctx, func(ctx context.Context, c rpc.BackupObjectsClient) error {
		in, err := c.List(ctx, r.request(folder, 0, 0))
		if err == nil {
			all, err = receive(in)
		}
		return err
	})
	for _, o := range all.GetObjects() {
		if err == nil {
			err = each(target.Object{Name: o.GetName(), Size: o.GetSize(), Modified: time.Unix(0, o.GetModifiedNanos())})
		}
	}
	return err
}

// Delete implements target.Target.
func (r remote) Delete(ctx context.Context, name string) error {
	return r.call(ctx, func(ctx context.Context, c rpc.BackupObjectsClient) error {
		return errorOf(c.Delete(ctx, r.request(name, 0, 0)))
	})
}

func (remote) Close() error { return nil }

// receive joins the messages of an answer.
func receive(in responses) (*rpc.BackupObjectResponse, error) {
	const objectSize = 128 // roughly
	all := &rpc.BackupObjectResponse{}
	for len(all.Data)+objectSize*len(all.Objects) <= maxObject {
		m, err := in.Recv()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err := errorOf(m, err); err != nil {
			return nil, err
		}
		all.Data = append(all.Data, m.GetData()...)
		all.Objects = append(all.Objects, m.GetObjects()...)
	}
	return nil, errors.New("the answer is too large")
}

// failures are the kinds of errors that keep their identity on the way.
var failures = map[rpc.BackupObjectResponse_Failure]error{
	rpc.BackupObjectResponse_NOT_FOUND:   target.ErrNotFound,
	rpc.BackupObjectResponse_DENIED:      target.ErrDenied,
	rpc.BackupObjectResponse_FULL:        target.ErrFull,
	rpc.BackupObjectResponse_UNREACHABLE: target.ErrUnreachable,
}

// remoteError is an error of the target on the other node.
type remoteError struct {
	text string
	kind error
}

func (e remoteError) Error() string { return e.text }

func (e remoteError) Unwrap() error { return e.kind }

func errorOf(m *rpc.BackupObjectResponse, err error) error {
	if err != nil || m.GetError() == "" {
		return err
	}
	return remoteError{m.GetError(), failures[m.GetFailure()]}
}

func responseFor(err error) *rpc.BackupObjectResponse {
	m := &rpc.BackupObjectResponse{}
	if err != nil {
		m.Error = err.Error()
	}
	for failure, kind := range failures {
		if errors.Is(err, kind) {
			m.Failure = failure
		}
	}
	return m
}
