package rpc

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Method returns the description of a method with a name like /warren.v1.Warren/Get, or nil.
func Method(name string) protoreflect.MethodDescriptor {
	full := strings.ReplaceAll(strings.TrimPrefix(name, "/"), "/", ".")
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(full))
	m, _ := found.(protoreflect.MethodDescriptor)
	return m
}

// NewMessage returns an empty request or answer of a Method.
func NewMessage(d protoreflect.MessageDescriptor) proto.Message {
	t, _ := protoregistry.GlobalTypes.FindMessageByName(d.FullName()) // it is generated with its method
	return t.New().Interface()
}

// OnlyReads reports whether a method is declared to have no side effects.
func OnlyReads(name string) bool {
	m := Method(name)
	return m != nil && m.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel() == descriptorpb.MethodOptions_NO_SIDE_EFFECTS
}
