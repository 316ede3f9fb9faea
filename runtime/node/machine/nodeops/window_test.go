package nodeops

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

func windowOf(t *testing.T, m *machine, confirmation error) *Window {
	m.risks = nil
	return &Window{
		Local: &m.Local, Check: m.PlanReboot, Plan: m.PlanReboot,
		Request:     RebootRequestByFile(filepath.Join(t.TempDir(), "reboot-required")),
		ConfirmTurn: func(context.Context) error { return confirmation },
		work:        func(f func(context.Context)) { go f(t.Context()) },
	}
}

func TestWindowBeginsOnlyWithTurnAndLocks(t *testing.T) {
	for name, c := range map[string]struct {
		confirmation error
		hasSold      bool
		reboots      int
		refusal      string
	}{
		"free":        {nil, true, 1, ""},
		"a new sale":  {nil, false, 0, ""},
		"unconfirmed": {errors.New("cut off"), true, 0, "cut off"},
	} {
		synctest.Test(t, func(t *testing.T) {
			locks := &till{}
			locks.hasSold.Store(c.hasSold)
			m := machineWith(locks, t.TempDir())
			w := windowOf(t, m, c.confirmation)
			w.BeginReboot(0)
			m.wantReboots(t, c.reboots)
			if facts := w.RebootFacts(); facts.Begun != (c.reboots == 1) || facts.Requested {
				t.Errorf("%s: facts = %+v", name, facts)
			}
			refusal, _ := w.RebootRefusal(time.Minute)
			synctest.Wait()
			if later, _ := w.RebootRefusal(time.Minute); refusal != c.refusal || later != "" {
				t.Errorf("%s: refusal = %q and then %q, want %q and then none", name, refusal, later, c.refusal)
			}
		})
	}
}

func TestWindowReportsADeferredReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := &till{}
		m := machineWith(locks, t.TempDir())
		w := windowOf(t, m, nil)
		_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", Author: "ann"})
		mentions(t, "reboot", err, "")
		if !w.RebootFacts().Requested {
			t.Error("the leader would not hear of the reboot")
		}
		locks.hasSold.Store(true)
		w.BeginReboot(0)
		m.wantReboots(t, 1)
	})
}

func TestRequestAndTurnSeeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := machineWith(&till{}, t.TempDir())
		w := windowOf(t, m, nil)
		m.AwaitReport = func(context.Context) {
			if !w.RebootFacts().Requested {
				t.Error("there is no request to report")
			}
			m.risks = []string{"another node has taken its turn"}
		}
		_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", IgnoreLocks: true})
		mentions(t, "reboot", err, "another node has taken its turn")
		if w.RebootFacts().Requested {
			t.Error("the refused request still stops the other nodes")
		}
	})
	other := meta.New[v1.Node]("other")
	other.Status.Reboot.State = v1.RebootRequested
	for state, want := range map[v1.NodeState]int{v1.NodeReady: 1, v1.NodeDown: 0} {
		other.Status.State = state
		if risks := (Facts{Node: "own", Nodes: []*v1.Node{other}, InWindow: true}).RebootRisks(); len(risks) != want {
			t.Errorf("beside a request on a node that is %s: risks = %q, want %d", state, risks, want)
		}
	}
}
