package nodeops

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/rpc"
)

// busyMachine has a free till, and an operating system that answers each look with the next of some activities.
// The last one stays.
func busyMachine(t *testing.T, activities ...string) (*machine, *till) {
	locks := &till{}
	locks.hasSold.Store(true)
	m := machineWith(locks, t.TempDir())
	look := func(context.Context) (string, error) {
		busy := activities[0]
		if len(activities) > 1 {
			activities = activities[1:]
		}
		return busy, nil
	}
	reboot := func(context.Context) error {
		m.reboots++
		return nil
	}
	m.PlanReboot = func(ctx context.Context) (Plan, error) { return whenIdle(ctx, reboot, reboot, look), nil }
	return m, locks
}

func TestWindowGivesWayToThePackageManager(t *testing.T) {
	for name, activities := range map[string][]string{
		"it starts after the check": {"dpkg", "dpkg", ""},
		"it starts after the plan":  {"", "dpkg", "dpkg", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, locks := busyMachine(t, activities...)
			w := windowOf(t, m, nil)
			w.BeginReboot(0)
			synctest.Wait()
			if facts := w.RebootFacts(); m.reboots != 0 || facts.Begun || facts.Requested || facts.Busy != "dpkg" {
				t.Errorf("%s: reboots = %d, facts = %+v", name, m.reboots, facts)
			}
			if locks.isTaken.Load() {
				t.Errorf("%s: the till cannot sell", name)
			}
			refusal, _ := w.RebootRefusal(time.Minute)
			synctest.Wait()
			if busy := w.RebootFacts().Busy; refusal != "" || busy != "" {
				t.Errorf("%s: after its end, refusal = %q and busy = %q", name, refusal, busy)
			}
			w.BeginReboot(0)
			m.wantReboots(t, 1)
		})
	}
}

func TestOnlyForceInterruptsThePackageManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, locks := busyMachine(t, "dpkg")
		_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot"})
		mentions(t, "reboot", err, "dpkg\ntry: warrenctl node reboot w --force")
		if m.wantReboots(t, 0); locks.isTaken.Load() {
			t.Error("the till cannot sell")
		}
		answer, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", Force: true})
		mentions(t, "reboot --force", err, "")
		mentions(t, "accepted risks", answer.GetRisks(), "dpkg")
		m.wantReboots(t, 1)
	})
}

func TestUnknownActivityCountsAsBusy(t *testing.T) {
	fails := func(context.Context) (string, error) { return "", errors.New("logind: no reply") }
	mentions(t, "busy", whenIdle(t.Context(), nil, nil, fails).Busy, "logind: no reply")
}
