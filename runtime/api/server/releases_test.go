package server

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// unnamed returns a connection whose calls name no release, like most of those that nodes before this release make.
func (c *cluster) unnamed(t *testing.T, config *tls.Config) *grpc.ClientConn {
	conn, err := grpc.NewClient(c.address, grpc.WithTransportCredentials(credentials.NewTLS(config)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (c *cluster) reports(t *testing.T, version string) {
	n := meta.CloneOf(storedIn[*v1.Node](t, c.fixture, meta.Key{Kind: "Node", Name: "w1"}))
	n.Status.Version = version
	commit(t, c.store, put(n))
}

func isTooOld(err error) bool { return err != nil && strings.Contains(err.Error(), "which is too old") }

func TestOldWorkerIsServedOnceUpgraded(t *testing.T) {
	var isUpgraded atomic.Bool
	var asked, closed atomic.Int32
	c := newCluster(t, func(cfg *Config) {
		cfg.Nodes.OnMachineChanged = func(string) { closed.Add(1) }
		cfg.Nodes.AskRelease = func(context.Context, string) error {
			if asked.Add(1); !isUpgraded.Load() {
				return client.ErrTooOld
			}
			return nil
		}
	})
	conn := c.unnamed(t, c.keys.TLS())
	receive := func(method string) error {
		call, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, method)
		if err == nil {
			_ = call.SendMsg(&rpc.ListRequest{}) // as empty as any other request
			err = call.RecvMsg(&rpc.ListResponse{})
		}
		err, _ = rpc.FromStatus(err)
		return err
	}
	c.reports(t, meta.LastRelease)
	if err := receive(rpc.Warren_List_FullMethodName); err != nil || asked.Load() > 0 {
		t.Fatalf("the last release was asked %d times: %v", asked.Load(), err)
	}

	c.reports(t, "0.2.1")
	eventually(t, "its connections are closed", func() bool { return closed.Load() > 0 })
	for _, method := range []string{rpc.Warren_List_FullMethodName, rpc.Warren_Watch_FullMethodName,
		rpc.Warren_Commit_FullMethodName, rpc.Membership_Heartbeat_FullMethodName, rpc.Membership_Renew_FullMethodName} {
		// With ErrForbidden, a manager would give up its store.
		if err := receive(method); !isTooOld(err) || !errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrForbidden) {
			t.Errorf("%s: %v", method, err)
		}
	}
	if c.nodes.LastUnnamedCall("w1").IsZero() {
		t.Error("its calls were not noted")
	}
	if _, err := rpc.NewMembershipClient(conn).Reach(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-c.members.reached // so that it can be asked

	if _, _, err := c.worker.List(t.Context()); err != nil {
		t.Errorf("upgraded to this release: %v", err)
	}
	isUpgraded.Store(true)
	if err := receive(rpc.Warren_List_FullMethodName); err != nil {
		t.Errorf("upgraded to the last release: %v", err)
	}
}

func TestOldMachineCannotJoin(t *testing.T) {
	c := newCluster(t, nil)
	api := rpc.NewMembershipClient(c.unnamed(t, c.nobody(t)))
	for release, want := range map[string]bool{"": true, meta.LastRelease: false, "9.1": false} {
		_, err := api.Join(naming(t, release), rpc.FromJoinParams(rpc.JoinParams{Token: c.token, Name: "w2"}))
		if isTooOld(err) != want {
			t.Errorf("release %q: %v", release, err)
		}
	}
}

func TestAnswersNameTheRelease(t *testing.T) {
	var trailer metadata.MD
	_, _ = rpc.NewWarrenClient(serve(t, nil).raw(t)).Get(t.Context(), &rpc.GetRequest{}, grpc.Trailer(&trailer))
	if got := strings.Join(trailer.Get(rpc.ReleaseHeader), ","); got != meta.Release {
		t.Errorf("release = %q, want %s", got, meta.Release)
	}
}
