package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// History returns what a node, "" for the one that is asked, remembers about the last day.
func (h Host) History(ctx context.Context, node string, r *rpc.HistoryRequest) (*rpc.HistoryResponse, error) {
	if node != "" {
		ctx = WithNode(ctx, node)
	}
	return rpc.NewUsageHistoryClient(h.conn).History(ctx, r)
}
