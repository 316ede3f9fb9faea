package resource

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func TestRefusedLoginIsNoUnknownKind(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		return rpc.ToStatus(fmt.Errorf("%w: user anna was removed", store.ErrForbidden))
	}))
	go server.Serve(l)
	defer server.Stop()
	s, err := client.Dial("unix://"+l.Addr().String(), client.Options{AnyRelease: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	catalog := NewCatalog(t.Context(), func() (*client.Store, error) { return s, nil })
	for _, word := range []string{"cameras", "camera/front"} {
		_, _, err := catalog.KeysOf([]string{word})
		if !errors.Is(err, store.ErrForbidden) || hasHint(err) || strings.Contains(err.Error(), "unknown kind") {
			t.Errorf("%s: %v", word, err)
		}
	}
}
