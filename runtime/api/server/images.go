package server

import (
	"cmp"
	"context"
	"io"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
)

// imagesServer implements the Images service.
type imagesServer struct {
	rpc.UnimplementedImagesServer
	*Server
}

// Locate implements the API.
func (s imagesServer) Locate(ctx context.Context, r *rpc.LocateImageRequest) (*rpc.LocateImageResponse, error) {
	if s.config.Hosts == nil {
		return nil, notServed("images of other nodes")
	}
	if err := s.access.CheckImage(ctx, r.GetImage()); err != nil {
		return nil, err
	}
	return s.config.Hosts.WithImage(ctx, access.CallerOf(ctx).Name, r.GetImage())
}

// imageRelayServer implements the ImageRelay service.
type imageRelayServer struct {
	rpc.UnimplementedImageRelayServer
	*Server
}

// Connect implements the API.
func (s imageRelayServer) Connect(stream grpc.BidiStreamingServer[rpc.ReachPiece, rpc.ReachPiece]) error {
	if s.config.Hosts == nil {
		return notServed("images of other nodes")
	}
	ctx, done := s.life.with(stream.Context())
	defer done()
	server, err := s.config.Hosts.DialImages(ctx, TargetNode(ctx))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := stream.Send(&rpc.ReachPiece{}); err != nil {
		return err
	}
	caller := rpc.NewStreamConn(access.CallerOf(ctx).Name, stream.Recv, stream.Send, done)
	go func() {
		_, _ = io.Copy(server, caller)
		done()
	}()
	_, _ = io.Copy(caller, server) // the two ends tell a cut from an end
	return nil
}

// tagsServer implements the Tags service.
type tagsServer struct {
	rpc.UnimplementedTagsServer
	*Server
}

// ResolveElsewhere implements the API.
func (s tagsServer) ResolveElsewhere(ctx context.Context, r *rpc.ResolveElsewhereRequest) (*rpc.ResolveElsewhereResponse, error) {
	if s.config.Hosts == nil {
		return nil, notServed("images of other nodes")
	}
	if err := s.access.CheckImage(ctx, r.GetImage()); err != nil {
		return nil, err
	}
	digest, err := s.config.Hosts.ResolveElsewhere(ctx, access.CallerOf(ctx).Name, r.GetImage())
	return &rpc.ResolveElsewhereResponse{Digest: digest}, err
}

// ResolveImage implements the API.
func (s tagsServer) ResolveImage(ctx context.Context, r *rpc.ResolveImageRequest) (*rpc.ResolveImageResponse, error) {
	h, err := s.machines.ofNode(ctx, "images")
	if err != nil {
		return nil, err
	}
	digest, err := h.ResolveImage(ctx, r.GetImage())
	return &rpc.ResolveImageResponse{Digest: digest}, err
}

// PullImage implements the API.
func (s warrenServer) PullImage(r *rpc.PullImageRequest, out grpc.ServerStreamingServer[rpc.PullImageResponse]) error {
	h, err := s.machines.ofNode(out.Context(), "images")
	if err != nil {
		return err
	}
	ctx, done := s.life.with(out.Context())
	defer done()
	want := r.Host()
	if !s.access.HasAllRights(access.CallerOf(ctx)) {
		want.Source = host.ImageSource{} // managers say who may have what
	}
	image, err := s.machines.pull(ctx, h, want, func(p host.Pull) error { return out.Send(&rpc.PullImageResponse{Progress: rpc.ToPull(p)}) })
	if err != nil {
		return err
	}
	return out.Send(&rpc.PullImageResponse{Image: rpc.ToImages([]host.Image{image})[0]})
}

// pull has the machine of a call fetch an image, if possible from other nodes.
func (m machines) pull(ctx context.Context, h host.API, want host.PullRequest, progress func(host.Pull) error) (_ host.Image, err error) {
	if node := TargetNode(ctx); node != "" {
		image := cmp.Or(want.Digest, want.Image)
		ended := m.AnnouncePull(node, image)
		defer func() { ended(err == nil) }()
		found, err := m.WithImage(ctx, node, image)
		if err != nil {
			return host.Image{}, err
		}
		want.Source = found.Source(image)
	}
	return h.PullImage(ctx, want, progress)
}
