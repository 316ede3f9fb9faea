package rpc

import (
	"bytes"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

func TestReusingGetsEachMessageInTheSameMemory(t *testing.T) {
	next := Reuse(&WriteFilesRequest{}, "data")
	var memory *byte
	for _, sent := range []*WriteFilesRequest{
		{Start: &WriteFilesStart{Task: "web-1-1"}, Data: bytes.Repeat([]byte("long"), 5000)}, {Data: []byte("short")}, {Start: &WriteFilesStart{}},
	} {
		wire, err := Codec.Marshal(sent)
		if err != nil {
			t.Fatal(err)
		}
		if err := Codec.Unmarshal(wire, next); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(next.Data, sent.GetData()) || !proto.Equal(next.Message, &WriteFilesRequest{Start: sent.GetStart()}) {
			t.Errorf("got %v with %.20q, want %.60v", next.Message, next.Data, sent)
		}
		if memory != nil && memory != &next.whole[0] {
			t.Error("a shorter message got new memory")
		}
		memory = &next.whole[0]
	}
}

func TestReusingRefusesACutMessage(t *testing.T) {
	wire, err := proto.Marshal(&WriteFilesRequest{Data: []byte("text")})
	if err != nil {
		t.Fatal(err)
	}
	if Codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(wire[:len(wire)-1])}, Reuse(&WriteFilesRequest{}, "data")) == nil {
		t.Error("no error")
	}
}
