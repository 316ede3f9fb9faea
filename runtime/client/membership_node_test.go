package client

import (
	"slices"
	"testing"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
)

func TestWithNodeNamesOneNode(t *testing.T) {
	first := WithNode(metadata.AppendToOutgoingContext(t.Context(), "other", "kept"), "a")
	md, _ := metadata.FromOutgoingContext(WithNode(first, "b"))
	before, _ := metadata.FromOutgoingContext(first)
	if !slices.Equal(md[rpc.NodeHeader], []string{"b"}) || len(md["other"]) != 1 || before[rpc.NodeHeader][0] != "a" {
		t.Errorf("got %v after %v", md, before)
	}
}
