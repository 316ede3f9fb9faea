package rpc

import (
	"slices"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Codec is gRPC's own, but can also receive into a Reusing.
var Codec encoding.CodecV2 = codec{encoding.GetCodecV2(protocodec.Name)}

// Reusing receives the messages of a stream with one of their fields in the same memory each time. Package proto
// allocates anew, and collecting that takes a node longer than all else in a large copy.
type Reusing struct {
	proto.Message        // the other fields of the last message
	Data          []byte // valid until the next message

	field protowire.Number
	whole []byte
}

// Reuse returns a Reusing for a field of bytes in messages like m.
func Reuse(m proto.Message, field protoreflect.Name) *Reusing {
	return &Reusing{Message: m, field: m.ProtoReflect().Descriptor().Fields().ByName(field).Number()}
}

type codec struct{ encoding.CodecV2 }

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	r, ok := v.(*Reusing)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	whole := slices.Grow(r.whole[:0], data.Len())[:data.Len()]
	data.CopyTo(whole)
	r.whole, r.Data = whole, nil
	var others []byte
	for len(whole) > 0 {
		number, kind, n := protowire.ConsumeField(whole)
		if n < 0 {
			return protowire.ParseError(n)
		}
		if number == r.field && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(whole)
			r.Data, _ = protowire.ConsumeBytes(whole[tag:])
		} else {
			others = append(others, whole[:n]...)
		}
		whole = whole[n:]
	}
	return proto.Unmarshal(others, r.Message)
}
