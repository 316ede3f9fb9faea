package guard

import (
	"context"
	"encoding/json"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/bundle/release/releasetest"
)

// site is what surrounds an Upgrader.
type site struct {
	order                    atomic.Value // that the managers have
	asked, fetches, restarts atomic.Int32
}

func (r *rig) run(u *Upgrader, step v1.UpgradeStep) *site {
	s := &site{}
	s.order.Store(order(step))
	n := Node{
		CurrentOrder: func(context.Context) (v1.UpgradeOrder, error) {
			s.asked.Add(1)
			return s.order.Load().(v1.UpgradeOrder), nil
		},
		Fetch: func(_ context.Context, f release.Fetcher, o v1.UpgradeOrder, dir string) error {
			s.fetches.Add(1)
			statement := release.Statement{Build: release.Build{Version: o.Version}, SHA256: digestOf(""), RollbackTo: "1.1"}
			if err := f.Accept(statement); err != nil {
				return err
			}
			return releasetest.Store(dir, []byte(prelude), statement, r.key)
		},
		Restart: func() { s.restarts.Add(1) }, MakeRoom: func() {}, OnChange: func() {},
	}
	var running sync.WaitGroup
	running.Go(func() { u.Run(r.Context(), n) })
	r.Cleanup(running.Wait)
	return s
}

func TestOutdatedOrderIsNotCarriedOut(t *testing.T) {
	r := newRig(t)
	u := r.start()
	s := r.run(u, v1.UpgradeRevert)
	u.Follow(order(v1.UpgradeTry))
	r.await("the managers were asked again", func() bool { return s.asked.Load() > 2 })
	if _, err := os.Stat(string(r.dir)); err == nil || s.restarts.Load() > 0 {
		t.Error("the node has acted on an order that the managers do not have")
	}
}

func TestStagedProgramIsCheckedBeforeTheNodeStops(t *testing.T) {
	r := newRig(t)
	u := r.start()
	s := r.run(u, v1.UpgradeFetch)
	r.awaitAnswer(u, v1.UpgradeFetch, v1.UpgradeStaged)
	r.must(os.Truncate(r.dir.path(r.stored().Staged.Dir+"/warren"), 1))
	s.order.Store(order(v1.UpgradeTry))
	r.awaitAnswer(u, v1.UpgradeTry, v1.UpgradeReverted)
	s.order.Store(order(v1.UpgradeFetch))
	r.awaitAnswer(u, v1.UpgradeFetch, v1.UpgradeStaged)
	if s.restarts.Load() > 0 {
		t.Fatal("the node has restarted without a new turn")
	}
	s.order.Store(order(v1.UpgradeTry))
	u.Follow(order(v1.UpgradeTry))
	r.await("the node restarts", func() bool { return s.restarts.Load() > 0 })
	if got := s.fetches.Load(); got != 2 || !r.stored().Trial.Exists() {
		t.Errorf("%d fetches and state %+v, want 2 and a trial", got, r.stored())
	}
	if got := u.Follow(order(v1.UpgradeRevert)).State; got != v1.UpgradeTrying {
		t.Errorf("answer to Revert while the trial is about to begin = %s, want Trying", got)
	}
}

func TestNoUpgradeWithoutAWayBack(t *testing.T) {
	r := newRig(t)
	r.self.Base.Version = "1.0"
	u := r.start()
	r.run(u, v1.UpgradeFetch)
	r.awaitAnswer(u, v1.UpgradeFetch, v1.UpgradeRefused)
}

func TestGuardedProgramPassesAndIsConfirmed(t *testing.T) {
	r := newRig(t)
	r.putOnTrial("")
	r.must(os.Mkdir(r.dir.path("obsolete"), 0o700))
	from, to, err := os.Pipe()
	r.must(err)
	defer from.Close()
	defer to.Close()
	r.self.toGuard = to
	messages := json.NewDecoder(from)
	hear := func(what string, ok func(message) bool) {
		r.await(what, func() bool {
			var m message
			r.must(messages.Decode(&m))
			return ok(m)
		})
	}
	u := r.start()
	r.run(u, v1.UpgradeConfirm)
	vitals := Vitals{Probe: func(context.Context) error { return nil }, Key: func() string { return "k" }}
	defer u.Watch(t.Context(), vitals)(nil)
	hear("the agent is missed", func(m message) bool { return m.Problem == "its agent hung" && !m.Passed })
	r.awaitAnswer(u, v1.UpgradeTry, v1.UpgradePassed)
	hear("it has passed", func(m message) bool { return m.Passed && *m.Key == "k" })
	r.awaitAnswer(u, v1.UpgradeConfirm, v1.UpgradeCurrent)
	hear("it is confirmed", func(m message) bool { return m.Event == eventConfirmed })
	files, _ := os.ReadDir(string(r.dir))
	if s := r.stored(); s.Confirmed.Version != "1.2" || u.Fallback() != "" || len(files) != 2 {
		t.Errorf("state %+v, fallback %q, files %v; want only the confirmed program", s, u.Fallback(), files)
	}
}
