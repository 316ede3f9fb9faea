package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
)

// confine runs what a method does for a request, within the projects of the caller. do returns the answer, or nil.
func (s interceptors) confine(ctx context.Context, method string, request proto.Message,
	do func(context.Context) (proto.Message, error)) error {
	return s.callers.access.Confine(ctx, method, s.lookups, func(ctx context.Context, c *access.Confinement) error {
		if err := c.Request(request); err != nil {
			return err
		}
		answer, err := do(ctx)
		if err == nil && answer != nil {
			c.Answer(answer)
		}
		return err
	})
}

// confinedStream shows its messages to a confinement.
type confinedStream struct {
	grpc.ServerStream
	confinement *access.Confinement
}

// RecvMsg implements grpc.ServerStream.
func (s confinedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.confinement.Request(m.(proto.Message))
}

// SendMsg implements grpc.ServerStream.
func (s confinedStream) SendMsg(m any) error {
	s.confinement.Answer(m.(proto.Message))
	return s.ServerStream.SendMsg(m)
}

// lookups implements access.Machines.
type lookups struct {
	machines
	logs LogFinder // may be nil
}

// TargetNode implements access.Machines.
func (lookups) TargetNode(ctx context.Context) string { return TargetNode(ctx) }

// ListLogs implements access.Machines.
func (l lookups) ListLogs(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	if l.logs == nil {
		return &rpc.ListLogsResponse{}, nil
	}
	return l.logs.List(ctx, q)
}

// ResolveImage implements access.Machines.
func (l lookups) ResolveImage(ctx context.Context, image string) (string, error) {
	h, err := l.ofNode(ctx, "images")
	if err != nil {
		return "", err
	}
	return h.ResolveImage(ctx, image)
}

// imageRegistry returns the images of this node as the caller of ctx may push and pull them.
func (s *Server) imageRegistry(ctx context.Context) (host.ImageRegistry, error) {
	images, err := s.config.Hosts.ImageRegistry()
	if err != nil {
		return nil, err
	}
	return s.access.Registry(ctx, images), nil
}
