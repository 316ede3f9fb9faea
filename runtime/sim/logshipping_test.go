package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// logHost reaches every receiver but one, and has sent a line more whenever it is asked while it is busy.
type logHost struct {
	shippers []*v1.LogShipper
	busy     bool
	sent     int64
}

const deadReceiver = "https://dead.invalid"

func (h *logHost) Ship(all []*v1.LogShipper) { h.shippers = all }

func (h *logHost) Reports() (all []*v1.LogShipper) {
	if h.busy {
		h.sent++
	}
	for _, s := range h.shippers {
		sending := meta.Condition{Type: v1.ConditionSending, Status: meta.True, Reason: "Sending"}
		if s.Spec.Settings.URL == deadReceiver {
			sending.Status, sending.Reason = meta.False, "Unavailable"
		}
		s = meta.CloneOf(s)
		s.Status = v1.LogShipperStatus{
			Lines: v1.LogCounts{Sent: h.sent}, Conditions: meta.Conditions{sending}, ObservedGeneration: s.Metadata.Generation,
		}
		all = append(all, s)
	}
	return all
}

func TestLogShipping(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 3, Lag: 100 * time.Millisecond, StepTime: time.Second})
	hosts := make([]logHost, len(w.nodes))
	for i, n := range w.nodes {
		n.equip = func(a *equipment) { a.LogShipping = &hosts[i] }
		n.boot()
	}
	target := meta.New[v1.LogTarget]("central")
	apply := func(url, credentials string, exclude ...string) {
		target.Spec = v1.LogTargetSpec{URL: url, Credentials: credentials, Site: "shop", Exclude: exclude}
		w.mustCommit(store.Op{Verb: store.Put, Key: target.Key(), Object: target.Clone(), Guard: store.Any})
	}
	becomes := func(want string) {
		t.Helper()
		mustAll(t, w.Run(2*time.Minute))
		o, err := w.store.Get(context.Background(), target.Key())
		mustAll(t, err)
		status := o.(*v1.LogTarget).Status
		ready := status.Conditions.Find(v1.ConditionReady)
		got := fmt.Sprintf("%s %d/%d %s", ready.Reason, status.Shipping, status.Nodes, ready.Message)
		if !strings.HasPrefix(got, want) {
			t.Fatalf("the target reports %q, want %q", got, want)
		}
	}
	mustAll(t, w.notify(v1.TopicLogs))
	scenario{w}.keepSecret("first")
	apply(deadReceiver, "db")
	becomes("Unavailable 0/3")
	first := hosts[0].shippers[0]

	hosts[0].busy = true
	apply("https://logs.invalid", "db")
	becomes("Shipping 3/3")
	if s := hosts[0].shippers[0]; s.Key() != first.Key() || !s.Spec.Since.Equal(first.Spec.Since) {
		t.Errorf("a new URL has made %+v of %+v", s, first)
	}
	before := w.Revision()
	mustAll(t, w.heard("Failure central Unavailable", "Recovery central Recovered")(), w.Run(time.Hour))
	if commits := w.Revision() - before; commits < 12 || commits > 26 {
		t.Errorf("a busy node caused %d commits in an hour, want two in five minutes", commits)
	}
	hosts[0].busy = false
	mustAll(t, w.Run(10*time.Minute), w.writesNothing(30*time.Minute))

	was := hosts[0].shippers[0].Spec
	apply("https://other.invalid", "typo", "service/camera")
	becomes("InvalidCredentials 3/3 secret typo does not exist")
	is := hosts[0].shippers[0].Spec
	if is.Settings.URL != was.Settings.URL || len(is.Settings.Exclude) == 0 || !is.Since.After(was.Since) {
		t.Errorf("spec = %+v, want the former URL and the new selection", is)
	}
	apply("https://logs.invalid", "db")
	scenario{w}.keepSecret("second")
	w.Cut(1, 3*time.Minute)
	becomes("NodeDown 2/3")
	becomes("Shipping 3/3")
	if hosts[1].shippers[0].Spec.SealedFrom == "" || hosts[0].shippers[0].Spec.SealedFrom == was.SealedFrom {
		t.Error("the changed Secret has not reached the nodes")
	}

	w.mustCommit(store.Op{Verb: store.Delete, Key: target.Key(), Guard: store.Any})
	mustAll(t, w.Run(time.Minute))
	if len(hosts[0].shippers) > 0 {
		t.Error("a node ships to a deleted target")
	}
}
