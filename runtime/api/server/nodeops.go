package server

import (
	"context"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
)

// NodeOperations reads the log of a node, checks it, restarts it and reboots it.
type NodeOperations interface {
	Process(context.Context, *rpc.NodeProcessRequest) (*rpc.NodeProcess, error)
	Log(context.Context, *rpc.NodeLogRequest, func(*rpc.NodeLogResponse) error) error
	Check(context.Context, *rpc.NodeCheckRequest) (*rpc.NodeCheckResponse, error)
	Restart(context.Context, *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error)
	Reboot(context.Context, *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error)
}

type nodeOperationsServer struct {
	rpc.UnsafeNodeOperationsServer
	NodeOperations
	life        *lifetime
	credentials *access.Credentials
}

func (s *Server) nodeOperations() rpc.NodeOperationsServer {
	if s.config.NodeOperations == nil {
		return rpc.UnimplementedNodeOperationsServer{}
	}
	return nodeOperationsServer{NodeOperations: s.config.NodeOperations, life: s.life, credentials: s.access.Credentials}
}

// Log implements the API.
func (s nodeOperationsServer) Log(r *rpc.NodeLogRequest, out grpc.ServerStreamingServer[rpc.NodeLogResponse]) error {
	ctx, done := s.life.with(out.Context())
	defer done()
	return s.NodeOperations.Log(ctx, r, out.Send)
}
