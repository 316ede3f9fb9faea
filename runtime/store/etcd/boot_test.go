package etcd

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-logr/logr/testr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// TestSlowStart: on a busy machine etcd leads and writes before anybody looks at it. What it has written since its start is not what the log has lost.
func TestSlowStart(t *testing.T) {
	config := Config{DataDir: filepath.Join(t.TempDir(), "etcd"), Name: "n", Kinds: v1.Kinds, Log: testr.New(t)}
	q, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	commit(t, q.Store(), store.CreateOp(service("web")))
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	srv, err := newServer(config)
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Close()
	if err := srv.dir.open(nil); err != nil {
		t.Fatal(err)
	}
	settings, err := srv.serverConfig()
	if err != nil {
		t.Fatal(err)
	}
	start := startup{instance: srv.instance, dir: srv.dir}
	if err := start.boot(settings); err != nil {
		t.Fatal(err)
	}
	<-start.server.ReadyNotify()
	start.server.Backend().ForceCommit() // etcd does that each second
	start.campaign(t.Context())
	if err := context.Cause(srv.ended); err != nil {
		t.Errorf("it ends with %v", err)
	}
}

// On a busy machine, a member can hear from its leader before it first looks for other voters.
func TestFollowerDoesNotWaitToBeReady(t *testing.T) {
	c := newCluster(t, 2)
	follower := c.nodes[0]
	if c.leader() == follower {
		follower = c.nodes[1]
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	others := make(chan struct{})
	(&startup{instance: follower.instance}).noticeOthers(ctx, others)
	select {
	case <-others:
	default:
		t.Error("it has not noticed the others")
	}
}
