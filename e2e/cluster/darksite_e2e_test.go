//go:build e2e

package cluster

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

const (
	switchAddress = "127.0.0.1:8099"
	withHeartbeat = `apiVersion: warren.io/v1
kind: Notification
metadata: {name: office}
spec:
  site: shop
  url: http://` + switchAddress + `/alerts
  heartbeat: {every: 1s, url: "http://` + switchAddress + `/ping"}
`
)

// A leader that loses its majority keeps its term, and must not vouch for the site with its last view.
func TestNoSignOfLifeWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster()
	a.JoinAs("manager", m)
	b.JoinAs("manager", m)
	leader := m.AwaitQuorum(m, a, b)
	isAlive := deadMansSwitch(t, m, a, b)
	reportsHealth := func() bool {
		return strings.Contains(leader.Get("/metrics").Body, "warren_health{")
	}
	m.Apply(withHeartbeat)
	c.Await("heartbeats arrive", isAlive)
	c.Await("the leader reports health", reportsHealth)

	if err := errors.Join(a.Cut(), b.Cut()); err != nil {
		t.Fatal(err)
	}
	c.Await("the heartbeats stop", func() bool { return !isAlive() })
	c.Await("the leader reports no health", func() bool { return !reportsHealth() })

	if err := errors.Join(a.Heal(), b.Heal()); err != nil {
		t.Fatal(err)
	}
	c.Await("heartbeats arrive again", isAlive)
}

// deadMansSwitch listens on the loopback of some machines. isAlive is false after five missed heartbeats.
func deadMansSwitch(t *testing.T, machines ...*harness.Node) (isAlive func() bool) {
	var last atomic.Int64
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ping", func(http.ResponseWriter, *http.Request) { last.Store(time.Now().UnixNano()) })
	for _, m := range machines {
		m.Serve(switchAddress, mux)
	}
	return func() bool { return time.Since(time.Unix(0, last.Load())) < 5*time.Second }
}
