package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// TakeOver lets a manager continue without the others. If node is "", the manager only says what would happen; the
// answer has the name with which to confirm.
func (m Membership) TakeOver(ctx context.Context, node string) (*rpc.TakeOverResponse, error) {
	return rpc.NewTakeoverClient(m.conn).TakeOver(ctx, &rpc.TakeOverRequest{Node: node})
}

// HasLeaderElsewhere reports whether a client that knows several managers finds one with a majority. The others may
// not reach that one.
func (m Membership) HasLeaderElsewhere(ctx context.Context) bool {
	several, ok := m.conn.transport.(*failover)
	if !ok {
		return false
	}
	conns := several.members
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan error, len(conns))
	for _, c := range conns {
		go func() {
			_, err := c.Membership.Managers(ctx, true)
			answers <- err
		}()
	}
	for range conns {
		if <-answers == nil {
			return true
		}
	}
	return false
}
