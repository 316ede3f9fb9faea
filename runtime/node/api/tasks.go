package api

import (
	"context"
	"net"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/node/cluster"
)

// ForTasks returns what serves the API sockets of this node's tasks: a manager answers itself, and a worker forwards.
func (a *API) ForTasks(link *cluster.Link) func(ctx context.Context, task string, conn net.Conn) {
	if link.IsWorker() {
		return link.Uplink.Conn.ForwardTask
	}
	return func(ctx context.Context, task string, conn net.Conn) { a.ServeTask(ctx, link.Name, task, conn) }
}

// maxDockerStreams is half of what a manager takes on one connection, so that the worker's own calls never wait.
const maxDockerStreams = 500

// ForDockerSockets is like ForTasks, for the Docker sockets.
func (a *API) ForDockerSockets(link *cluster.Link) func(ctx context.Context, task string, conn net.Conn) {
	if !link.IsWorker() {
		return func(ctx context.Context, task string, conn net.Conn) { a.ServeDockerTask(ctx, link.Name, task, conn) }
	}
	slots := make(chan struct{}, maxDockerStreams)
	return func(ctx context.Context, task string, conn net.Conn) {
		if chans.Send(ctx, slots, struct{}{}) {
			link.Uplink.Conn.ForwardDockerTask(ctx, task, conn)
			<-slots
		}
	}
}
