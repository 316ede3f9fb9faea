package client

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
)

// ErrNotServed means that the node does not have what a call needs.
var ErrNotServed = rpc.ErrNotServed

// ErrInvalid means that a request can never succeed as it is.
var ErrInvalid = rpc.ErrInvalid

// InvalidErrors returns all invalid objects of a rejected commit.
func InvalidErrors(err error) []*store.InvalidError { return rpc.InvalidErrors(err) }

// Info returns facts about the node.
func (c *Conn) Info(ctx context.Context) (rpc.Info, error) {
	r, err := c.api.Info(ctx, &rpc.InfoRequest{})
	return r.Info(), c.explain(ctx, err)
}

// Graph returns the contracts of all controllers, one line each.
func (c *Conn) Graph(ctx context.Context) ([]string, error) {
	r, err := c.api.Graph(ctx, &rpc.GraphRequest{})
	return r.GetLines(), c.explain(ctx, err)
}

// Why explains the state of an object, in lines of text.
func (c *Conn) Why(ctx context.Context, key meta.Key) ([]string, error) {
	var r *rpc.WhyResponse
	err := c.read(ctx, func(ctx context.Context) (trailer metadata.MD, err error) {
		r, err = c.api.Why(ctx, &rpc.WhyRequest{Key: rpc.ToKey(key)}, grpc.Trailer(&trailer))
		return trailer, c.explain(ctx, err)
	})
	return r.GetLines(), err
}

// Stop stops warren; with tasks, it first stops all tasks of the node.
func (c *Conn) Stop(ctx context.Context, tasks bool) error {
	_, err := c.api.Stop(ctx, &rpc.StopRequest{Tasks: tasks})
	return c.explain(ctx, err)
}

// ApplyBundle applies a bundle to the cluster.
func (c *Conn) ApplyBundle(ctx context.Context, from io.Reader) (rpc.AppliedBundle, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, err := rpc.NewBundlesClient(c).Apply(ctx)
	if err != nil {
		return rpc.AppliedBundle{}, c.explain(ctx, err)
	}
	send := func(data []byte, blob string) error { return out.Send(&rpc.ApplyBundleRequest{Data: data, Blob: blob}) }
	if err := c.sendArchive(ctx, from, "bundle", send); err != nil {
		return rpc.AppliedBundle{}, err
	}
	r, err := out.CloseAndRecv()
	if err != nil {
		return rpc.AppliedBundle{}, c.explain(ctx, err)
	}
	return r.Result(), nil
}

// Audit calls emit for each change that people made, oldest first, until emit returns an error.
func (c *Conn) Audit(ctx context.Context, q rpc.AuditQuery, emit func(rpc.Change) error) error {
	return receive(ctx, c, rpc.NewAuditClient(c).Read, &rpc.AuditRequest{Key: q.Key, Tail: int64(q.Tail), Follow: q.Follow}, func(m *rpc.AuditResponse) error { return emit(m.Change()) })
}

// Backup writes a backup of the cluster as text, including keys. It is complete only if there is no error.
func (c *Conn) Backup(ctx context.Context, w io.Writer) error {
	return receive(ctx, c, c.api.Backup, &rpc.BackupRequest{}, writeData[*rpc.BackupResponse](w))
}

// Reports calls emit for each report, several times for a long one.
func (c *Conn) Reports(ctx context.Context, emit func(rpc.Report) error) error {
	return receive(ctx, c, rpc.NewDebugClient(c).Reports, &rpc.ReportsRequest{}, func(m *rpc.ReportsResponse) error { return emit(m.Report()) })
}
