package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// ListLogs returns the logs that the nodes have of an object, including those of removed tasks. ReadLogs takes their
// IDs.
func (h Host) ListLogs(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	return rpc.NewTaskLogsClient(h.conn).ListLogs(ctx, q)
}

// LastLines returns the end of the log that best explains a failure of an object.
func (h Host) LastLines(ctx context.Context, q *rpc.LogQuery) (*rpc.LastLinesResponse, error) {
	return rpc.NewTaskLogsClient(h.conn).LastLines(ctx, q)
}
