package server

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
)

// otherNode returns the API of the node that answers a call, or nil if that is this one.
func (m machines) otherNode(ctx context.Context, method string, request proto.Message) (grpc.ClientConnInterface, error) {
	at := access.DestinationOf(method)
	switch {
	case at == access.Here || m.Hosts == nil:
		return nil, nil
	case at == access.NodeOfTask:
		return m.Connect(ctx, m.NodeOfTask(ctx, request.(interface{ GetTask() string }).GetTask()))
	}
	return m.Connect(ctx, TargetNode(ctx))
}

// forwardUnary has a call answered by its destination. here is its handler.
func (s interceptors) forwardUnary(ctx context.Context, method string, request proto.Message, here grpc.UnaryHandler) (proto.Message, error) {
	other, err := s.lookups.otherNode(ctx, method, request)
	if err != nil {
		return nil, err
	}
	if other != nil {
		answer := rpc.NewMessage(rpc.Method(method).Output())
		return answer, other.Invoke(ctx, method, request, answer)
	}
	out, err := here(ctx, request)
	answer, _ := out.(proto.Message)
	return answer, err
}

// forwardStream is like forwardUnary. Only calls with a single request can have another destination than Here.
func (s interceptors) forwardStream(method string, caller grpc.ServerStream, here func(grpc.ServerStream) error) error {
	if access.DestinationOf(method) == access.Here {
		return here(caller)
	}
	m := rpc.Method(method)
	request := rpc.NewMessage(m.Input())
	if err := caller.RecvMsg(request); err != nil {
		return err
	}
	ctx, done := s.life.with(caller.Context())
	defer done()
	other, err := s.lookups.otherNode(ctx, method, request)
	if err != nil {
		return err
	}
	if other == nil {
		return here(replayedStream{caller, request})
	}
	answers, err := other.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	_, _ = answers.SendMsg(request), answers.CloseSend() // the first answer has their errors
	for {
		answer := rpc.NewMessage(m.Output())
		if err := answers.RecvMsg(answer); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := caller.SendMsg(answer); err != nil {
			return err
		}
	}
}

// replayedStream is a stream whose only request has been received already.
type replayedStream struct {
	grpc.ServerStream
	request proto.Message
}

// RecvMsg implements grpc.ServerStream.
func (s replayedStream) RecvMsg(m any) error {
	proto.Merge(m.(proto.Message), s.request)
	return nil
}
