package server

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// successor is a Membership whose manager can continue without the others.
type successor interface {
	TakeOver(ctx context.Context, confirmed string) (*rpc.TakeOverResponse, error)
}

type takeoverServer struct {
	rpc.UnimplementedTakeoverServer
	*Server
}

// TakeOver implements the API.
func (t takeoverServer) TakeOver(ctx context.Context, r *rpc.TakeOverRequest) (*rpc.TakeOverResponse, error) {
	if s, ok := t.config.Membership.(successor); ok {
		return s.TakeOver(ctx, r.GetNode())
	}
	return t.UnimplementedTakeoverServer.TakeOver(ctx, r)
}
