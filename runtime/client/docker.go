package client

import (
	"context"
	"net"

	"warren.io/warren/apis/rpc"
)

// DialDocker opens a connection to the reading part of Docker's Engine API, with the rights of the caller. The
// connection ends with ctx.
func (c *Conn) DialDocker(ctx context.Context) (net.Conn, error) {
	call, cancel := context.WithCancel(ctx)
	stream, err := rpc.NewDockerClient(c).Connect(call)
	if err == nil {
		if header, _ := stream.Header(); header == nil { // the call was refused, and Recv says why
			_, err = stream.Recv()
		}
	}
	if err != nil {
		cancel()
		return nil, c.explain(ctx, err)
	}
	return rpc.NewStreamConn(c.target, stream.Recv, stream.Send, cancel), nil
}
