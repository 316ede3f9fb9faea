package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// NodeOperations reads the log of a node, checks it, restarts it and reboots it.
type NodeOperations struct {
	conn *Conn
	api  rpc.NodeOperationsClient
}

// NodeOperations returns the calls that administrators make about single nodes.
func (c *Conn) NodeOperations() NodeOperations {
	return NodeOperations{c, rpc.NewNodeOperationsClient(c)}
}

// Process returns the IDs of a node's process and boot.
func (n NodeOperations) Process(ctx context.Context, r *rpc.NodeProcessRequest) (*rpc.NodeProcess, error) {
	return n.api.Process(ctx, r)
}

// Log reads the log of warren on a node.
func (n NodeOperations) Log(ctx context.Context, r *rpc.NodeLogRequest, take func(*rpc.NodeLogResponse) error) error {
	return receive(ctx, n.conn, n.api.Log, r, take)
}

// Check runs warren check on a node.
func (n NodeOperations) Check(ctx context.Context, r *rpc.NodeCheckRequest) (*rpc.NodeCheckResponse, error) {
	return n.api.Check(ctx, r)
}

// Restart ends the process with the ID in the request, and starts another. It is safe to repeat.
func (n NodeOperations) Restart(ctx context.Context, r *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error) {
	return n.api.Restart(ctx, r)
}

// Reboot reboots a machine if its boot has the ID in the request. It is safe to repeat.
func (n NodeOperations) Reboot(ctx context.Context, r *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error) {
	return n.api.Reboot(ctx, r)
}

// Retire takes one step in the retirement of some nodes. It is safe to repeat.
func (n NodeOperations) Retire(ctx context.Context, r *rpc.RetireRequest) (*rpc.RetireResponse, error) {
	return rpc.NewRetirementClient(n.conn).Retire(ctx, r)
}
