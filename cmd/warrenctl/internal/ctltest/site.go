package ctltest

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/api/server"
)

// This file serves the API over a store in memory, for the tests of sites and pages.

// ServeSite serves the API until the end of the test, and returns the flags that lead there.
func ServeSite(t *testing.T, config server.Config) ctl.ClientFlags {
	t.Helper()
	dir, err := os.MkdirTemp("", "site") // a socket's path has to be short
	if err != nil {
		t.Fatal(err)
	}
	l, err := server.ListenUnix(dir)
	if err != nil {
		t.Fatal(err)
	}
	config.Kinds, config.Log, config.Membership = v1.Kinds, logr.Discard(), struct{ server.Membership }{}
	s := server.New(config)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() {
		_ = s.Shutdown(context.Background())
		_ = os.RemoveAll(dir)
	})
	return ctl.ClientFlags{Server: "unix://" + filepath.Join(dir, server.SocketName)}
}

// AwaitSite waits until ok returns true.
func AwaitSite(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(3 * Soon); !ok(); <-tick.C {
		if time.Now().After(end) {
			t.Fatal("not in time: ", what)
		}
	}
}
