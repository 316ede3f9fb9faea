package server

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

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
		if node := m.NodeOfTask(ctx, request.(interface{ GetTask() string }).GetTask()); node != "" {
			return m.Connect(ctx, node)
		}
		return nil, nil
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
		err := other.Invoke(ctx, method, onlyKnown(request), answer)
		return onlyKnown(answer), err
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
	_, _ = answers.SendMsg(onlyKnown(request)), answers.CloseSend() // the first answer has their errors
	queue := newSendQueue(caller.Context(), 1, func(next proto.Message, _ <-chan proto.Message) error { return caller.SendMsg(next) })
	for err == nil {
		answer := rpc.NewMessage(m.Output())
		if err = answers.RecvMsg(answer); err == nil {
			err = queue.put(ctx, onlyKnown(answer), 0)
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return queue.finish(caller.Context(), err)
}

// onlyKnown removes the fields of a later release, which this manager could neither confine nor audit.
func onlyKnown(m proto.Message) proto.Message {
	_ = protorange.Range(m.ProtoReflect(), func(at protopath.Values) error { // which never fails
		if part, ok := at.Index(-1).Value.Interface().(protoreflect.Message); ok {
			part.SetUnknown(nil)
		}
		return nil
	})
	return m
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
