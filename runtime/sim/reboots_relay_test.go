package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/batches"
	"warren.io/warren/runtime/store"
)

// relayedSite has a Relay, for whose link the test stands in.
type relayedSite struct{ rebootSite }

func newRelay() *v1.Relay {
	r := meta.New[v1.Relay](v1.RelayName)
	r.Spec = v1.RelaySpec{Address: "relay.example.org:443", Fingerprint: strings.Repeat("a", 26), Site: "shop"}
	r.Spec.Token.Values = map[string]string{"enrollment": "secret"}
	return r
}

// storedRelay returns a copy of the Relay, or nil.
func (w *Cluster) storedRelay() *v1.Relay {
	o, err := w.store.Get(context.Background(), meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName})
	if err != nil {
		return nil
	}
	return meta.CloneOf(o.(*v1.Relay))
}

// giveTurns puts the cluster behind a relay for a time. That keeps changing its answer, and no node may reboot without Go.
func (s *story) giveTurns(d time.Duration) (checkTurn func(*node)) {
	const interval = 15 * time.Second
	if s.storedRelay() != nil || s.User(store.CreateOp(newRelay())) != nil {
		return func(*node) {}
	}
	verdicts, granted := []batches.Verdict{batches.Wait, batches.Go, batches.Go, batches.Stopped}, map[int64]string{}
	for i := range int(d / interval) {
		s.after(time.Duration(i)*interval, func() {
			r := s.storedRelay()
			request := batches.SiteOf(r).Request(s.now)
			answer := batches.Answer{Number: request.Number, Verdict: verdicts[i%len(verdicts)]}
			if batches.StoreAnswer(r, answer) && s.User(store.UpdateOp(r)) == nil && answer.Verdict == batches.Go {
				granted[request.Number] = request.Node
			}
		})
	}
	isOver := false
	s.lasts("a relay gives the turns to reboot", d, func() { isOver = s.User(store.DeleteOp(s.storedRelay())) == nil })
	return func(n *node) {
		if request := batches.SiteOf(s.storedRelay()).Request(s.now); !isOver && granted[request.Number] != n.name {
			s.violated(trueStatus, "%s reboots without a turn of the relay: %+v", n.name, request)
		}
	}
}

func behindRelay(s rebootSite) relayedSite {
	must(s.t, s.User(store.CreateOp(newRelay())))
	return relayedSite{s}
}

func (s relayedSite) request() batches.Request { return batches.SiteOf(s.storedRelay()).Request(s.now) }

func (s relayedSite) answer(verdict batches.Verdict) {
	if r := s.storedRelay(); batches.StoreAnswer(r, batches.Answer{Number: s.request().Number, Verdict: verdict}) {
		must(s.t, s.User(store.UpdateOp(r)))
	}
}

func (s relayedSite) asks(number int64, phase batches.Phase, last batches.Result) {
	s.t.Helper()
	if r := s.request(); r.Number != number || r.Phase != phase || r.Last != last {
		s.t.Fatalf("request = %+v, want number %d, %s, after %+v", r, number, phase, last)
	}
}

func TestEachRebootNeedsATurnOfTheRelay(t *testing.T) {
	s := behindRelay(withRebootWindow(t, siteToUpgrade(t, 1), "01:00-03:00"))
	s.requireAll()
	s.after(time.Minute, 0, 0, 0)
	must(t, s.writesNothing(50*time.Minute))
	s.asks(0, "", batches.Result{})
	s.after(15*time.Minute, 0, 0, 0)
	s.says(0, "the relay has not answered")
	s.answer(batches.Wait)
	must(t, s.Run(time.Second), s.writesNothing(10*time.Minute))
	s.says(0, "waits for its turn among the sites")

	s.nodes[0].system.kernel = "6.1.0-31" // the turn for another kernel is of no use
	s.RequireReboot(0, usualBoot)
	s.after(time.Second, 0, 0, 0)
	s.asks(2, batches.Asking, batches.Result{})
	s.answer(batches.Go)
	s.after(20*time.Second, 1, 0, 0)
	s.asks(2, batches.Begun, batches.Result{})
	s.managers.ReplaceLeader()
	s.after(10*time.Minute, 1, 0, 0)
	s.asks(3, batches.Asking, batches.Result{Number: 2, Outcome: batches.OtherKernel})

	s.answer(batches.Go)
	s.after(10*time.Minute, 1, 1, 0)
	s.asks(4, batches.Asking, batches.Result{Number: 3, Outcome: batches.Booted})
	s.answer(batches.Stopped)
	s.says(2, "but the relay has stopped all reboots")
	s.after(2*time.Hour, 1, 1, 0)
	s.asks(4, batches.Ended, batches.Result{Number: 3, Outcome: batches.Booted})
	s.says(2, "the relay had stopped all reboots")
}

func TestRelayHearsOfANodeThatStaysDown(t *testing.T) {
	s := behindRelay(withRebootWindow(t, siteToUpgrade(t, 1), alwaysOpen))
	s.RequireReboot(0, 24*time.Hour)
	s.after(time.Minute, 0, 0, 0)
	s.answer(batches.Go)
	s.after(30*time.Minute, 1, 0, 0)
	s.asks(1, batches.Begun, batches.Result{})
	s.drain(0, force)
	s.after(time.Minute, 1, 0, 0)
	s.asks(1, batches.Ended, batches.Result{Number: 1, Outcome: batches.GivenUp})
}

func TestUpdateLockReturnsTheRelaysTurn(t *testing.T) {
	w, sale := lockedTill(t, v1.Replicated)
	s := behindRelay(withRebootWindow(t, w, alwaysOpen))
	s.RequireReboot(0, usualBoot)
	s.after(time.Minute, 0, 0)
	s.answer(batches.Go)
	s.after(4*time.Minute, 0, 0)
	s.asks(2, batches.Asking, batches.Result{})
	for range 18 { // the timeout of the lock is an hour, and runs during the turns
		sale.wantRunning(true)
		s.answer(batches.Go)
		s.after(3*time.Minute+10*time.Second, 0, 0)
	}
	s.answer(batches.Go)
	s.after(3*time.Minute, 1, 0)
}

func TestRebootsWithoutAnAnswerOfTheRelay(t *testing.T) {
	s := behindRelay(withRebootWindow(t, siteToUpgrade(t, 1), "00:00-01:00"))
	s.requireAll()
	s.after(time.Minute, 0, 0, 0)
	r := s.storedRelay() // a fortnight would take long to simulate
	const request = "warren.io/reboot-request"
	r.Metadata.Annotations[request] = strings.Replace(r.Metadata.Annotations[request], `"unanswered":"2026`, `"unanswered":"2025`, 1)
	must(t, s.User(store.UpdateOp(r)))
	s.after(5*time.Minute, 1, 0, 0)
}
