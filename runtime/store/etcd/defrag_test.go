package etcd

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// A database at its limit refuses writes at all members; after something was deleted the leader lets each member make room,
// and all take writes again.
func TestQuotaOfSeveral(t *testing.T) {
	c := &cluster{t: t, ca: newAuthority(t, t.TempDir())}
	for i := range 3 {
		n := c.member(fmt.Sprintf("n%d", i))
		n.config.Quota = 16 << 20
		if i == 0 {
			c.start(n)
		} else {
			c.join(n)
		}
	}
	lead := c.leader()
	big := func(i int) *v1.Service {
		s := service(fmt.Sprintf("big-%d", i))
		s.Metadata.Annotations = map[string]string{"x": strings.Repeat("x", 200<<10)}
		return s
	}
	n := 0
	for ; ; n++ {
		if _, err := lead.Store().Commit(t.Context(), store.CreateOp(big(n))); errors.Is(err, store.ErrNoSpace) {
			break
		} else if err != nil || n > 200 {
			t.Fatalf("commit %d: %v", n, err)
		}
		lead.server.Backend().ForceCommit()
	}
	for _, m := range c.nodes {
		eventually(t, m.config.Name+" says that it is full", func() bool { return errors.Is(m.Health().Err, store.ErrNoSpace) })
	}
	for i := range n {
		commit(t, lead.Store(), store.Op{Verb: store.Delete, Key: big(i).Key(), Guard: store.Any})
	}
	eventually(t, "room at the leader", func() bool {
		if err := lead.maintenance.runOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		return lead.Health().Err == nil
	})
	for _, m := range c.nodes {
		c.put(m, "after-"+m.config.Name)
		if h := m.Health(); h.Err != nil || h.Size > 8<<20 {
			t.Errorf("%s after making room: %+v", m.config.Name, h)
		}
	}
}

// What was deleted is given back to the disks of all members once nobody has written for a while, and not before.
func TestUnusedRoomIsGivenBack(t *testing.T) {
	c := newCluster(t, 2)
	lead := c.leader()
	const many = 250
	for i := range many {
		s := service(fmt.Sprintf("big-%d", i))
		s.Metadata.Annotations = map[string]string{"x": strings.Repeat("x", 200<<10)}
		commit(t, lead.Store(), store.CreateOp(s))
	}
	for i := range many {
		commit(t, lead.Store(), store.Op{Verb: store.Delete, Key: service(fmt.Sprintf("big-%d", i)).Key(), Guard: store.Any})
	}
	if err := lead.maintenance.compact(t.Context(), lead.server.KV().Rev()); err != nil {
		t.Fatal(err)
	}
	for range 2 { // what was freed is counted with the next write
		lead.server.Backend().ForceCommit()
		c.put(lead, "more")
	}
	lead.server.Backend().ForceCommit()
	tidy := func() {
		if err := lead.maintenance.runOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	tidy()
	if size := lead.server.Backend().Size(); size < minReclaim {
		t.Fatalf("%d bytes: the database was written anew while somebody writes, or was never large", size)
	}
	lead.Server.config.DefragAfter = time.Nanosecond
	tidy()
	for _, n := range c.nodes {
		if size := n.server.Backend().Size(); size > 8<<20 {
			t.Errorf("%s still has %d MiB", n.config.Name, size>>20)
		}
	}
	c.put(c.nodes[1], "after")
}

// The leader's request waits for a compaction first, and the member may be closed meanwhile.
func TestNoDefragAfterClose(t *testing.T) {
	t.Chdir(t.TempDir()) // where etcd would write the new file of a closed database
	srv, err := Start(t.Context(), Config{DataDir: filepath.Join(t.TempDir(), "etcd"), Kinds: v1.Kinds, Log: logr.Discard()})
	if err != nil {
		t.Fatal(err)
	}
	serve := func() <-chan int {
		code := make(chan int, 1)
		go func() {
			defer close(code) // etcd ends a goroutine in which it fails
			answer := httptest.NewRecorder()
			srv.maintenance.serveDefrag(answer, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/tidy?rev=1000", nil))
			code <- answer.Code
		}()
		return code
	}
	waiting := serve()
	if err := srv.Close(); err != nil {
		t.Error(err)
	}
	if during, after := <-waiting, <-serve(); during != http.StatusServiceUnavailable || after != http.StatusServiceUnavailable {
		t.Errorf("status %d during Close and %d after it, want 503", during, after)
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("the working directory has %v: %v", left, err)
	}
}
