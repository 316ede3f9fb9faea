package server

import (
	"context"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
)

// Restores prepares the restores of volumes on one node.
type Restores interface {
	RestoreRoom(ctx context.Context, r *rpc.RestoreRoomRequest) (*rpc.RestoreRoomResponse, error)
	ListRestorable(ctx context.Context, r *rpc.ListRestorableRequest) (*rpc.ListRestorableResponse, error)
	StageRestore(ctx context.Context, r *rpc.StageRestoreRequest, progress func(bytes int64) error) error
}

// restoresServer implements the VolumeRestores service.
type restoresServer struct {
	rpc.UnimplementedVolumeRestoresServer
	*Server
}

func (s restoresServer) node(ctx context.Context) (Restores, error) {
	if s.config.Restores == nil {
		return nil, notServed("restores of volumes")
	}
	return s.config.Restores(ctx, TargetNode(ctx))
}

// Room implements the API.
func (s restoresServer) Room(ctx context.Context, r *rpc.RestoreRoomRequest) (*rpc.RestoreRoomResponse, error) {
	node, err := s.node(ctx)
	if err != nil {
		return nil, err
	}
	return node.RestoreRoom(ctx, r)
}

// List implements the API.
func (s restoresServer) List(ctx context.Context, r *rpc.ListRestorableRequest) (*rpc.ListRestorableResponse, error) {
	ctx, done := s.life.with(ctx)
	defer done()
	node, err := s.node(ctx)
	if err != nil {
		return nil, err
	}
	return node.ListRestorable(ctx, r)
}

// Stage implements the API.
func (s restoresServer) Stage(r *rpc.StageRestoreRequest, out grpc.ServerStreamingServer[rpc.StageRestoreResponse]) error {
	ctx, done := s.life.with(out.Context())
	defer done()
	node, err := s.node(ctx)
	if err != nil {
		return err
	}
	return node.StageRestore(ctx, r, func(n int64) error { return out.Send(&rpc.StageRestoreResponse{Written: n}) })
}
