package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/audit"
	"warren.io/warren/runtime/store"
)

func newGRPC(s *Server) *grpc.Server {
	g := grpc.NewServer(
		grpc.Creds(acceptedCreds{}),
		grpc.MaxRecvMsgSize(rpc.MaxMessage),
		grpc.MaxSendMsgSize(rpc.MaxMessage),
		grpc.ForceServerCodecV2(rpc.Codec),
		grpc.WriteBufferSize(rpc.WriteBuffer),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxHeaders),
		grpc.StaticStreamWindowSize(rpc.StreamWindow),
		grpc.StaticConnWindowSize(rpc.ConnWindow),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingTimeout / 2, PermitWithoutStream: true}),
		grpc.UnaryInterceptor(s.calls.unary),
		grpc.StreamInterceptor(s.calls.stream),
	)
	rpc.RegisterWarrenServer(g, warrenServer{Server: s})
	rpc.RegisterMembershipServer(g, membershipServer{Server: s})
	rpc.RegisterSignOnServer(g, signOnServer{Server: s})
	rpc.RegisterTakeoverServer(g, takeoverServer{Server: s})
	rpc.RegisterNodeOperationsServer(g, s.nodeOperations())
	rpc.RegisterRetirementServer(g, cmp.Or[rpc.RetirementServer](s.config.Retirement, rpc.UnimplementedRetirementServer{}))
	rpc.RegisterMetricsServer(g, s.metrics)
	rpc.RegisterFencesServer(g, fencesServer{Server: s})
	rpc.RegisterUsageHistoryServer(g, historyServer{Server: s})
	rpc.RegisterDebugServer(g, debugServer{Server: s})
	rpc.RegisterTaskLogsServer(g, logsServer{Server: s})
	rpc.RegisterVolumeRestoresServer(g, restoresServer{Server: s})
	rpc.RegisterAuditServer(g, auditServer{Server: s})
	rpc.RegisterVolumesServer(g, volumesServer{Server: s})
	rpc.RegisterVolumeDataServer(g, volumeDataServer{Server: s})
	rpc.RegisterVolumeBackupsServer(g, volumeBackupsServer{Server: s})
	rpc.RegisterMovesServer(g, s.moves)
	rpc.RegisterBundlesServer(g, bundlesServer{Server: s})
	rpc.RegisterImagesServer(g, imagesServer{Server: s})
	rpc.RegisterImageRelayServer(g, imageRelayServer{Server: s})
	rpc.RegisterTaskAPIServer(g, taskAPIServer{Server: s})
	rpc.RegisterDockerServer(g, dockerServer{Server: s})
	rpc.RegisterBlobsServer(g, blobsServer{Server: s})
	rpc.RegisterDeltasServer(g, deltasServer{Server: s})
	rpc.RegisterLayersServer(g, layersServer{Server: s})
	rpc.RegisterTagsServer(g, tagsServer{Server: s})
	rpc.RegisterBackupObjectsServer(g, cmp.Or[rpc.BackupObjectsServer](s.config.BackupObjects,
		rpc.UnimplementedBackupObjectsServer{}))
	healthpb.RegisterHealthServer(g, healthServer{ready: s.health})
	reflection.Register(g)
	return g
}

// warrenServer implements the Warren service, apart from Server so that Server has no methods but its own.
type warrenServer struct {
	rpc.UnimplementedWarrenServer
	*Server
}

// Limits of connections without a certificate: enough to ask for one.
const (
	anonymousMessage = 64 << 10
	anonymousStreams = 4
	anonymousHeaders = 16 << 10
	anonymousIdle    = 10 * time.Second
	anonymousAge     = time.Minute
)

// newAnonymousGRPC returns the server for callers without a certificate. It offers only the calls that lead to one.
func newAnonymousGRPC(s *Server) *grpc.Server {
	g := grpc.NewServer(
		grpc.Creds(acceptedCreds{}),
		grpc.MaxRecvMsgSize(anonymousMessage),
		grpc.MaxConcurrentStreams(anonymousStreams),
		grpc.MaxHeaderListSize(anonymousHeaders),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: anonymousIdle, MaxConnectionAge: anonymousAge, MaxConnectionAgeGrace: anonymousIdle}),
		grpc.UnaryInterceptor(s.calls.unary),
		grpc.UnknownServiceHandler(s.calls.rejectAnonymous),
	)
	joining := rpc.Membership_ServiceDesc
	joining.Streams, joining.Methods = nil, nil
	for _, m := range rpc.Membership_ServiceDesc.Methods {
		if !access.NeedsCertificate("/" + joining.ServiceName + "/" + m.MethodName) {
			joining.Methods = append(joining.Methods, m)
		}
	}
	g.RegisterService(&joining, membershipServer{Server: s})
	signingOn := rpc.SignOn_ServiceDesc
	signingOn.Streams = nil // this server has no interceptor for them
	g.RegisterService(&signingOn, signOnServer{Server: s})
	return g
}

// interceptors authorize calls, and turn their errors and panics into answers.
type interceptors struct {
	callers    callers
	lookups    lookups
	auditor    *audit.Auditor
	life       *lifetime
	log        logr.Logger
	membership bool // is served
}

// rejectAnonymous rejects the calls that need a certificate.
func (s interceptors) rejectAnonymous(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	ctx := stream.Context()
	c := s.callers.ofCall(ctx)
	err := s.callers.access.Authorize(ctx, c, method)
	if c.Err() != nil && errors.Is(err, store.ErrForbidden) {
		s.auditor.Begin(c.Context(ctx), method).End(ctx, err)
	}
	if err == nil { // it has a credential that the first call lacked, or that could not be checked then
		err = store.Unavailablef("connect again, with the credential in the first call")
		if p, ok := peer.FromContext(ctx); ok {
			if info, ok := p.AuthInfo.(tlsPeer); ok {
				_ = info.conn.Close() // or the client would keep this connection
			}
		}
	}
	return rpc.ToStatus(err)
}

// unary authorizes a call, and keeps a panic in it from ending the process.
func (s interceptors) unary(ctx context.Context, r any, info *grpc.UnaryServerInfo, do grpc.UnaryHandler) (out any, err error) {
	defer s.recoverPanic(info.FullMethod, &err)
	request := r.(proto.Message)
	denied := func(call *audit.Call) { call.Denied(request) }
	err = s.intercept(ctx, info.FullMethod, denied, func(m metadata.MD) { _ = grpc.SetTrailer(ctx, m) }, func(ctx context.Context, call *audit.Call) error {
		call.Received(request)
		return s.confine(ctx, info.FullMethod, request, func(ctx context.Context) (proto.Message, error) {
			answer, err := s.forwardUnary(ctx, info.FullMethod, request, do)
			out = answer
			return answer, err
		})
	})
	return out, err
}

// stream does the same for streams.
func (s interceptors) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, do grpc.StreamHandler) (err error) {
	defer s.recoverPanic(info.FullMethod, &err)
	denied := func(call *audit.Call) { call.DeniedStream(func(m proto.Message) error { return stream.RecvMsg(m) }) }
	return s.intercept(stream.Context(), info.FullMethod, denied, stream.SetTrailer, func(ctx context.Context, call *audit.Call) error {
		return s.callers.access.Confine(ctx, info.FullMethod, s.lookups, func(ctx context.Context, c *access.Confinement) error {
			caller := contextStream{confinedStream{auditedStream{stream, call}, c}, ctx}
			return s.forwardStream(info.FullMethod, caller, func(stream grpc.ServerStream) error { return do(srv, stream) })
		})
	})
}

// contextStream is a stream with another context.
type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (c contextStream) Context() context.Context { return c.ctx }

// intercept calls do if the call is authorized, and otherwise denied.
func (s interceptors) intercept(ctx context.Context, method string, denied func(*audit.Call), trailer func(metadata.MD),
	do func(context.Context, *audit.Call) error) error {
	// No header, which for some streams means that the call is accepted.
	trailer(metadata.Pairs(rpc.ReleaseHeader, meta.Release))
	c := s.callers.ofCall(confirmRefusal(ctx, method))
	err := cmp.Or(s.callers.access.Authorize(ctx, c, method), checkRights(ctx, c))
	if err == nil && !s.membership && method != rpc.Membership_Whoami_FullMethodName && strings.HasPrefix(method, "/"+rpc.Membership_ServiceDesc.ServiceName+"/") {
		err = notServed("membership")
	}
	ctx = c.Context(ctx)
	call := s.auditor.Begin(ctx, method)
	if err == nil {
		ctx = callContext(ctx, method)
		ctx = store.WithStaleHandler(ctx, func(w store.Stale) { trailer(metadata.Pairs(rpc.StaleTrailer, w.String())) })
		err = s.endOf(do(ctx, call), method)
	} else {
		denied(call)
	}
	call.End(ctx, err)
	if _, ok := status.FromError(err); ok {
		return err // from the connection, or from gRPC's own services
	}
	return rpc.ToStatus(err)
}

// endOf returns the error with which a call ends: errStopping if it was cut off by Shutdown.
func (s interceptors) endOf(err error, request string) error {
	if errors.Is(err, errSlow) {
		s.log.Info("disconnected a watcher that fell behind", "request", request)
	}
	if s.life.stopping.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe)) {
		return errStopping
	}
	return err
}

func (s interceptors) recoverPanic(where string, err *error) {
	if p := recover(); p != nil {
		s.log.Error(fmt.Errorf("panic: %v", p), "a request failed", "request", where, "stack", string(debug.Stack()))
		*err = rpc.ToStatus(fmt.Errorf("%s: internal error, see the log of the node: %w", where, store.ErrUnknown))
	}
}

// recoverHTTP keeps a panic in a request from ending the process.
func (s interceptors) recoverHTTP(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if p := recover(); p != nil && p != http.ErrAbortHandler { //nolint:errorlint // net/http compares it, too
				s.log.Error(fmt.Errorf("panic: %v", p), "a request failed", "request", r.URL.Path, "stack", string(debug.Stack()))
				writeError(w, errors.New("internal error, see the log of the node"))
			}
		}()
		h.ServeHTTP(w, r)
	})
}
