package server

import (
	"context"
	"net"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// dockerServer implements the Docker service.
type dockerServer struct {
	rpc.UnimplementedDockerServer
	*Server
}

// Connect implements the API.
func (s dockerServer) Connect(stream grpc.BidiStreamingServer[rpc.ReachPiece, rpc.ReachPiece]) error {
	if check := s.config.CheckManager; check != nil && check() != nil { // a worker knows only its own tasks
		return check()
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	c := access.CallerOf(ctx)
	conn := rpc.NewStreamConn(c.Name, stream.Recv, stream.Send, cancel)
	if !c.IsNode() {
		s.serveDocker(ctx, conn)
		return nil
	}
	task, err := forwardedTask(ctx) // a node calls only for its tasks
	if err == nil {
		s.ServeDockerTask(ctx, c.Name, task, conn)
	}
	return err
}

// serveDocker serves Docker's API on a connection, with the rights of the caller of ctx. It returns when the connection,
// ctx or the server ends. The caller closes the connection.
func (s *Server) serveDocker(ctx context.Context, conn net.Conn) {
	if s.docker == nil {
		return
	}
	ctx, done := s.life.with(ctx)
	defer done()
	c, api := access.CallerOf(ctx), s.docker.ForConnection()
	s.serveTaskHTTP(ctx, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer s.calls.recoverPanic(r.URL.Path, new(error))
		api.ServeHTTP(w, r.WithContext(c.Context(r.Context())))
	}), conn)
}

// DockerAPI serves Docker's Engine API.
type DockerAPI interface {
	// ForConnection returns the handler for one connection of one caller.
	ForConnection() http.Handler
}

// DockerCluster is what the API reads. The functions get the context of a request, which has its caller.
type DockerCluster struct {
	// Store has all objects. It only serves to find the names of those that are then read through View, and the end of a log.
	Store store.Store
	// Authorize denies a caller the whole API. The error is also store.ErrUnavailable for a task that is being stopped.
	Authorize func(context.Context) error
	View      func(ctx context.Context, kinds ...string) (store.Store, error)
	Info      func(context.Context) (rpc.Info, error)
	// MaySeeVariables reports whether the caller gets the values of variables that its view has.
	MaySeeVariables func(context.Context) bool
	// ReadLogs denies a log that the caller may not read.
	ReadLogs func(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error
	// Usage returns the counters of all tasks on a node, whoever asks.
	Usage func(ctx context.Context, node string) (host.Usage, error)
}

func (s *Server) dockerCluster() DockerCluster {
	return DockerCluster{
		Store: s.config.Store, View: s.access.View, ReadLogs: s.readPermittedLogs,
		Authorize: func(ctx context.Context) error {
			return s.access.Authorize(ctx, access.CallerOf(ctx), rpc.Docker_Connect_FullMethodName)
		},
		MaySeeVariables: func(ctx context.Context) bool { return access.CallerOf(ctx).MaySeeVariables() },
		Info: func(ctx context.Context) (rpc.Info, error) {
			if s.config.Info == nil {
				return rpc.Info{}, notServed("info")
			}
			return s.config.Info(ctx)
		},
		Usage: func(ctx context.Context, node string) (host.Usage, error) {
			if s.machines.Hosts == nil {
				return host.Usage{}, notServed("usage")
			}
			h, err := s.machines.OfNode(ctx, node)
			if err != nil {
				return host.Usage{}, err
			}
			return h.Usage(ctx)
		},
	}
}

// readPermittedLogs reads a log with the checks of the call Logs.
func (s *Server) readPermittedLogs(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	r := &rpc.LogsRequest{Task: task}
	return s.calls.confine(ctx, rpc.Warren_Logs_FullMethodName, r, func(ctx context.Context) (proto.Message, error) {
		logs, err := s.logReader(ctx, r.GetTask())
		if err != nil {
			return nil, err
		}
		return nil, logs.ReadLogs(ctx, r.GetTask(), o, emit)
	})
}
