package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// TakeOver lets a manager continue without the others. If node is "", the manager only says what would happen; the
// answer has the name with which to confirm.
func (m Membership) TakeOver(ctx context.Context, node string) (*rpc.TakeOverResponse, error) {
	plan, err := rpc.NewTakeoverClient(m.conn.transport).TakeOver(ctx, &rpc.TakeOverRequest{Node: node})
	return plan, m.conn.explain(ctx, err)
}
