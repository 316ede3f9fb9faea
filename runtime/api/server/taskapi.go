package server

import (
	"context"
	"io"
	"net"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// ServeTask serves a connection to the API socket of a task on a node, with the rights of the task's service.
// It returns when the connection, ctx or the server ends. The caller closes the connection.
func (s *Server) ServeTask(ctx context.Context, node, task string, conn net.Conn) {
	ctx, done := s.life.with(ctx)
	defer done()
	first, read := make([]byte, len(grpcStart)), make(chan error, 1)
	go func() { read <- readFull(conn, first) }() // a forwarded connection has no deadlines
	select {
	case err := <-read:
		if err != nil {
			return
		}
	case <-ctx.Done():
		return
	}
	conn = &sniffedConn{Conn: conn, peeked: first}
	if string(first) != grpcStart {
		s.serveTaskHTTP(ctx, s.taskRoutes(node, task), conn)
		return
	}
	recorded := &prefaceConn{Conn: conn}
	if s.mux.grpc.Deliver(ctx, taskConn{recorded, taskPeer{node: node, task: task, preface: &recorded.preface}, done}) {
		<-ctx.Done()
	}
}

// grpcStart begins HTTP/2, and no request of HTTP/1.1.
const grpcStart = "PRI "

// serveTaskHTTP has a server of its own, since the node's takes a connection without TLS for one of an administrator.
func (s *Server) serveTaskHTTP(ctx context.Context, routes http.Handler, conn net.Conn) {
	// The values of ctx describe the node that forwards the connection, and must not pass for those of the task.
	requests, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	served, piped := net.Pipe() // net/http needs deadlines
	defer piped.Close()
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // the task's client reports a cut
		cancel()
	}
	go forward(piped, conn)
	go forward(conn, piped)
	server := &http.Server{
		Handler: confirmWrites(routes), BaseContext: func(net.Listener) context.Context { return requests }, ErrorLog: s.http.ErrorLog,
		ReadHeaderTimeout: s.http.ReadHeaderTimeout, IdleTimeout: s.http.IdleTimeout, MaxHeaderBytes: maxHeaders,
	}
	defer server.Close()
	l := newConnListener()
	go func() { _ = server.Serve(l) }() // it ends with Close
	if l.Deliver(requests, served) {
		<-requests.Done()
	}
}

// taskRoutes serves what a task can also do by gRPC. Its grant is looked up for each request.
func (s *Server) taskRoutes(node, task string) http.Handler {
	reads, mux := s.jsonReads(), http.NewServeMux()
	mux.Handle("/", reads.objectRoutes(noSuchPath("/v1/KIND, /v1/KIND/NAME, /v1/KIND/NAME/status and /v1/apply")))
	return s.calls.recoverHTTP(refuseOtherOrigins(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := s.access.TaskCaller(r.Context(), node, task)
		w = &refusalWriter{w, func() { s.calls.auditRefusal(c, r) }}
		if err := s.access.Authorize(r.Context(), c, rpc.Warren_Get_FullMethodName); err != nil {
			writeError(w, err)
			return
		}
		reportStale := func(s store.Stale) { w.Header().Set("Warren-Stale", s.String()) }
		mux.ServeHTTP(w, r.WithContext(store.WithStaleHandler(c.Context(r.Context()), reportStale)))
	})))
}

// taskConn is a connection of ServeTask.
type taskConn struct {
	net.Conn
	peer taskPeer
	done func()
}

// Close implements net.Conn.
func (c taskConn) Close() error {
	c.done()
	return c.Conn.Close()
}

// taskPeer is the other side of a taskConn.
type taskPeer struct {
	credentials.CommonAuthInfo
	node, task string
	*preface
}

// AuthType implements credentials.AuthInfo.
func (taskPeer) AuthType() string { return "task" }

// taskAPIServer implements the TaskAPI service.
type taskAPIServer struct {
	rpc.UnimplementedTaskAPIServer
	*Server
}

// Connect implements the API. Each call on the connection checks that the task is the caller's.
func (s taskAPIServer) Connect(stream grpc.BidiStreamingServer[rpc.ReachPiece, rpc.ReachPiece]) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	task, err := forwardedTask(ctx)
	if err != nil {
		return err
	}
	node := access.CallerOf(ctx).Name
	s.ServeTask(ctx, node, task, rpc.NewStreamConn(node, stream.Recv, stream.Send, cancel))
	return nil
}

// forwardedTask returns the task whose connection a node passes on.
func forwardedTask(ctx context.Context) (string, error) {
	tasks := metadata.ValueFromIncomingContext(ctx, rpc.TaskHeader)
	if len(tasks) != 1 || meta.CheckName(tasks[0]) != "" {
		return "", rpc.Invalid("the header %s must name one task", rpc.TaskHeader)
	}
	return tasks[0], nil
}

// ServeDockerTask is like ServeTask, for the Docker socket.
func (s *Server) ServeDockerTask(ctx context.Context, node, task string, conn net.Conn) {
	s.access.AsDockerTask(ctx, node, task, func(ctx context.Context) { s.serveDocker(ctx, conn) })
}
