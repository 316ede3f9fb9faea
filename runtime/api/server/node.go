package server

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// Info implements the API.
func (s warrenServer) Info(ctx context.Context, _ *rpc.InfoRequest) (*rpc.InfoResponse, error) {
	if s.config.Info == nil {
		return nil, notServed("info")
	}
	i, err := s.config.Info(ctx)
	if err != nil {
		return nil, err
	}
	i.Ready, _ = s.health.run(ctx)
	return rpc.ToInfo(i), nil
}

// Graph implements the API.
func (s warrenServer) Graph(context.Context, *rpc.GraphRequest) (*rpc.GraphResponse, error) {
	if s.config.Graph == nil {
		return nil, notServed("graph")
	}
	return &rpc.GraphResponse{Lines: s.config.Graph()}, nil
}

// Why implements the API.
func (s warrenServer) Why(ctx context.Context, r *rpc.WhyRequest) (*rpc.WhyResponse, error) {
	if s.config.Why == nil {
		return nil, notServed("why")
	}
	key := r.GetKey().Meta()
	if key.Kind == "" || key.Name == "" {
		return nil, rpc.Invalid("why: kind and name are required")
	}
	if err := s.access.CheckRead(ctx, key); err != nil {
		return nil, err
	}
	lines, err := s.config.Why(ctx, key)
	return &rpc.WhyResponse{Lines: access.CallerOf(ctx).MaskAnswer(lines)}, err
}

// Stop implements the API.
func (s warrenServer) Stop(ctx context.Context, r *rpc.StopRequest) (*rpc.StopResponse, error) {
	if s.config.Stop == nil {
		return nil, notServed("stop")
	}
	return &rpc.StopResponse{}, s.config.Stop(ctx, r.GetTasks())
}

// readiness is whether the node is of use.
type readiness struct {
	checks  func(context.Context) []rpc.Check // may be nil
	metrics http.Handler                      // may be nil
	life    *lifetime
}

// run runs all checks and reports whether they pass. A server that is stopping is not ready.
func (s readiness) run(ctx context.Context) ([]rpc.Check, bool) {
	var list []rpc.Check
	if s.checks != nil {
		list = slices.Clone(s.checks(ctx))
	}
	for i := range list {
		list[i].Message = access.CallerOf(ctx).MaskCheck(list[i].Message)
	}
	if s.life.stopping.Err() != nil {
		list = append(list, rpc.Check{Name: "server", Message: "is stopping"})
	}
	return list, !slices.ContainsFunc(list, func(c rpc.Check) bool { return !c.OK })
}

// healthServer implements gRPC's health protocol: the empty service is the process, warren.v1.Warren is the readiness of the node. It has no Watch,
// since readiness is checked on request.
type healthServer struct {
	healthpb.UnimplementedHealthServer
	ready readiness
}

// Check implements gRPC's health protocol.
func (h healthServer) Check(ctx context.Context, r *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	switch r.GetService() {
	case "":
		return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
	case rpc.Warren_ServiceDesc.ServiceName:
		return &healthpb.HealthCheckResponse{Status: h.readiness(ctx)}, nil
	}
	return nil, status.Errorf(codes.NotFound, "unknown service %q", r.GetService())
}

func (h healthServer) readiness(ctx context.Context) healthpb.HealthCheckResponse_ServingStatus {
	if _, ok := h.ready.run(ctx); !ok {
		return healthpb.HealthCheckResponse_NOT_SERVING
	}
	return healthpb.HealthCheckResponse_SERVING
}

// auditServer implements the Audit service.
type auditServer struct {
	rpc.UnimplementedAuditServer
	*Server
}

// Read implements the API.
func (a auditServer) Read(r *rpc.AuditRequest, out grpc.ServerStreamingServer[rpc.AuditResponse]) error {
	if a.config.Audit == nil {
		return notServed("audit")
	}
	q := rpc.AuditQuery{Key: r.GetKey(), Tail: int(r.GetTail()), Follow: r.GetFollow()}
	return a.config.Audit(out.Context(), q, func(c rpc.Change) error { return out.Send(rpc.ToChange(c)) })
}

// Backup implements the API. The backup has the key of the authority.
func (s warrenServer) Backup(_ *rpc.BackupRequest, out grpc.ServerStreamingServer[rpc.BackupResponse]) error {
	if s.config.Backup == nil {
		return notServed("backup")
	}
	to := bufio.NewWriterSize(chunkWriter(func(b []byte) error { return out.Send(&rpc.BackupResponse{Data: b}) }), rpc.StreamChunk)
	ctx, done := s.life.with(out.Context())
	defer done()
	if err := s.config.Backup(ctx, to); err != nil {
		return err
	}
	return to.Flush()
}

// debugServer implements the Debug service.
type debugServer struct {
	rpc.UnimplementedDebugServer
	*Server
}

// Reports implements the API.
func (d debugServer) Reports(_ *rpc.ReportsRequest, out grpc.ServerStreamingServer[rpc.ReportsResponse]) error {
	if d.config.Debug == nil {
		return notServed("debug")
	}
	return d.config.Debug(out.Context(), func(r rpc.Report) error {
		for _, m := range rpc.ToReports(r) {
			if err := out.Send(m); err != nil {
				return err
			}
		}
		return nil
	})
}

// pprof serves profiles, if enabled, on the node's own socket only: they take time and reveal much.
func (s *Server) pprof(w http.ResponseWriter, r *http.Request) error {
	if c := connOf(r); c == nil || c.LocalAddr().Network() != "unix" {
		return fmt.Errorf("%s: %w; profiles are served on the node's own socket only", r.URL.Path, store.ErrNotFound)
	}
	if s.config.Pprof == nil {
		return fmt.Errorf("%s: %w; profiles are off, start warren with --pprof", r.URL.Path, store.ErrNotFound)
	}
	s.config.Pprof.ServeHTTP(w, r)
	return nil
}
