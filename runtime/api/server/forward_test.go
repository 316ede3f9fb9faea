package server

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// laterNode runs a later release, and tells whether a request had a field of that.
type laterNode struct{ rpc.UnimplementedWarrenServer }

func withLaterField[M proto.Message](m M) M {
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 999, protowire.BytesType), "later"))
	return m
}

func hasLaterField(m proto.Message) bool { return len(m.ProtoReflect().GetUnknown()) > 0 }

func (laterNode) ListImages(_ context.Context, r *rpc.ListImagesRequest) (*rpc.ListImagesResponse, error) {
	image := withLaterField(&rpc.Image{Name: "web", Pinned: hasLaterField(r)})
	return withLaterField(&rpc.ListImagesResponse{Images: []*rpc.Image{image}}), nil
}

func (laterNode) WatchPulls(r *rpc.WatchPullsRequest, out grpc.ServerStreamingServer[rpc.WatchPullsResponse]) error {
	if hasLaterField(r) {
		return io.ErrUnexpectedEOF
	}
	pulls := []*rpc.Pull{withLaterField(&rpc.Pull{Name: "web"})}
	if err := out.Send(&rpc.WatchPullsResponse{Pulls: pulls}); err != nil {
		return err
	}
	return rpc.ToStatus(store.ErrNotFound)
}

// withWorker is a manager that reaches one other node.
type withWorker struct {
	fake.API
	worker *client.Store
}

func (h withWorker) Connect(context.Context, string) (grpc.ClientConnInterface, error) {
	return h.worker, nil
}

func TestForwardsOnlyWhatItKnows(t *testing.T) {
	g, l := grpc.NewServer(), bufconn.Listen(rpc.ChunkSize)
	rpc.RegisterWarrenServer(g, laterNode{})
	go func() { _ = g.Serve(l) }()
	t.Cleanup(g.Stop)
	worker, err := client.Dial("worker:1", client.Options{AnyRelease: true,
		Dial: func(ctx context.Context) (net.Conn, error) { return l.DialContext(ctx) }})
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	f := serve(t, func(c *Config) { c.Hosts = withWorker{worker: worker} })
	manager, ctx := rpc.NewWarrenClient(dialled(t, "unix://"+f.socket, client.Options{})), client.WithNode(t.Context(), "w")

	list, err := manager.ListImages(ctx, withLaterField(&rpc.ListImagesRequest{}))
	if want := (&rpc.ListImagesResponse{Images: []*rpc.Image{{Name: "web"}}}); err != nil || !proto.Equal(list, want) {
		t.Errorf("images = %v, %v; want %v", list, err, want)
	}

	stream, err := manager.WatchPulls(ctx, withLaterField(&rpc.WatchPullsRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	pulls, err := stream.Recv()
	if want := (&rpc.WatchPullsResponse{Pulls: []*rpc.Pull{{Name: "web"}}}); err != nil || !proto.Equal(pulls, want) {
		t.Errorf("pulls = %v, %v; want %v", pulls, err, want)
	}
	if _, err := stream.Recv(); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("the stream ends with %v, want the error of the worker", err)
	}
}
