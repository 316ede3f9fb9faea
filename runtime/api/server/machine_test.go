package server

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"warren.io/warren/apis/rpc"
)

// TestMachineOf: a caller without an ID may call from several addresses. It must not be taken for two machines.
func TestMachineOf(t *testing.T) {
	from := func(address, machine string) context.Context {
		ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.ParseIP(address), Port: 40000}})
		if machine != "" {
			ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(rpc.MachineHeader, machine))
		}
		return ctx
	}
	if a, b := machineID(from("192.0.2.1", "")), machineID(from("198.51.100.1", "")); a != b || a == "" {
		t.Errorf("one machine with two addresses is %q and %q", a, b)
	}
	if a, b := machineID(from("192.0.2.1", "a")), machineID(from("192.0.2.1", "b")); a != "a" || b != "b" {
		t.Errorf("two machines behind one address are %q and %q", a, b)
	}
	if a, b := machineID(from("192.0.2.1", "a")), machineID(from("192.0.2.1", "")); a == b {
		t.Errorf("a machine and a caller without an ID are both %q", a)
	}
}
