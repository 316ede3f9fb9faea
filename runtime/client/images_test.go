package client_test

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/rpc"
)

// located answers with an address, or like a manager that stops in the midst of a call.
type located struct {
	rpc.UnimplementedImagesServer
	at string
}

// Locate implements the API.
func (l located) Locate(context.Context, *rpc.LocateImageRequest) (*rpc.LocateImageResponse, error) {
	if l.at == "" {
		return nil, status.Error(codes.Unavailable, "the server is stopping")
	}
	return &rpc.LocateImageResponse{Permit: l.at}, nil
}

// TestLocateImageMovesOn to another manager, since everybody would go to the registry otherwise.
func TestLocateImageMovesOn(t *testing.T) {
	var targets []string
	for _, at := range []string{"", "10.0.0.1:7073"} {
		path := t.TempDir() + "/warren.sock"
		l, err := net.Listen("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		s := grpc.NewServer()
		rpc.RegisterImagesServer(s, located{at: at})
		rpc.RegisterSignOnServer(s, rpc.UnimplementedSignOnServer{}) // or it would count as too old
		go func() { _ = s.Serve(l) }()
		t.Cleanup(s.Stop)
		targets = append(targets, "unix://"+path)
	}
	found, err := anyOf(t, targets...).LocateImage(t.Context(), "sha256:a")
	if err != nil || found.GetPermit() == "" {
		t.Errorf("%v, %v", found, err)
	}
}
