package nodeops

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/rpc"
)

// till holds its lock until it has sold.
type till struct{ hasSold, isTaken atomic.Bool }

func (l *till) ReleaseUpdateLocks()               { l.isTaken.Store(false) }
func (*till) UpdateLocksChanged() <-chan struct{} { return nil }

func (l *till) TakeUpdateLocks(time.Duration) []string {
	if l.hasSold.Load() {
		l.isTaken.Store(true)
		return nil
	}
	return []string{"till"}
}

func machineWith(locks *till, runDir string) *machine {
	m := newMachine("w")
	m.RunDir, m.risks = runDir, []string{"a risk"}
	m.Locks = func() UpdateLocks { return locks }
	m.AdoptedLocks = m.Locks
	m.PlanRestart = func(context.Context) (Plan, error) {
		return Plan{Begin: func(context.Context) error { return nil }}, nil
	}
	return m
}

// wantReboots lets a minute of fake time pass.
func (m *machine) wantReboots(t *testing.T, want int) {
	t.Helper()
	<-time.After(time.Minute)
	m.deferring.Lock()
	defer m.deferring.Unlock()
	if m.reboots != want {
		t.Errorf("reboots = %d, want %d; events: %q", m.reboots, want, m.events)
	}
}

func TestDeferredRebootOutlastsTheProcess(t *testing.T) {
	order := &rpc.NodeRestartRequest{Id: "boot", Author: "ann", Force: true}
	for _, ending := range []string{"crash", "node restart", "power cut"} {
		synctest.Test(t, func(t *testing.T) {
			locks, dir := &till{}, t.TempDir()
			first, next := machineWith(locks, dir), machineWith(locks, dir)
			_, err := first.Reboot(t.Context(), order)
			mentions(t, "reboot", err, "")
			switch ending {
			case "node restart":
				_, err = first.Restart(t.Context(), &rpc.NodeRestartRequest{Id: "process"})
				mentions(t, "restart", err, "")
				mentions(t, "events", first.events, "cancels the deferred reboot")
			case "power cut":
				next.BootID = "another"
			}
			first.stopWaiting()

			next.Locks = func() UpdateLocks { return nil } // as while it starts
			next.ResumeReboot(t.Context())
			want := 0
			if ending == "crash" {
				want = 1
				_, err = next.Reboot(t.Context(), order)
				mentions(t, "the same request again", err, "")
			}
			next.wantReboots(t, 0)
			locks.hasSold.Store(true)
			next.wantReboots(t, want)
		})
	}
}

func TestRebootOfAStartingNode(t *testing.T) {
	for startup, duringSale := range map[time.Duration]int{5 * time.Second: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			locks, began := &till{}, time.Now()
			m := machineWith(locks, t.TempDir())
			m.Locks = func() UpdateLocks {
				if time.Since(began) < startup {
					return nil
				}
				return locks
			}
			m.AdoptedLocks = m.Locks
			_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", Force: true})
			mentions(t, "reboot", err, "")
			m.wantReboots(t, duringSale)
			locks.hasSold.Store(true)
			m.wantReboots(t, 1)
		})
	}
}

func TestNodeThatKnowsNoLocksRefusesToReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := machineWith(&till{}, t.TempDir())
		m.risks, m.Locks = nil, func() UpdateLocks { return nil }
		m.AdoptedLocks = m.Locks
		_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot"})
		mentions(t, "reboot", err, "--ignore-locks")
		m.wantReboots(t, 0)
		_, err = m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", IgnoreLocks: true})
		mentions(t, "reboot", err, "")
		m.wantReboots(t, 1)
	})
}
