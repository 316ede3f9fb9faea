package server

import (
	"context"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/explain/usage"
)

// historyServer implements the UsageHistory service.
type historyServer struct {
	rpc.UnimplementedUsageHistoryServer
	*Server
}

// History implements the API.
func (s historyServer) History(ctx context.Context, r *rpc.HistoryRequest) (*rpc.HistoryResponse, error) {
	nodes, ok := s.machines.Hosts.(usage.Source)
	if !ok {
		return nil, notServed("history")
	}
	return nodes.History(ctx, TargetNode(ctx), r)
}
