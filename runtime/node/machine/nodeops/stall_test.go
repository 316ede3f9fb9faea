package nodeops

import (
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/rpc"
)

func TestRebootWithoutEffectReleasesLocks(t *testing.T) {
	for _, isStopping := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			locks := &till{}
			locks.hasSold.Store(true)
			m := machineWith(locks, t.TempDir())
			m.IsStopping = func() bool { return isStopping }
			w := windowOf(t, m, nil)
			w.BeginReboot(0)
			<-time.After(shutdownTimeout - time.Second)
			if !locks.isTaken.Load() || w.RebootFacts().Stalled {
				t.Fatal("the reboot has given up too early")
			}
			m.wantReboots(t, 1)
			if facts := w.RebootFacts(); locks.isTaken.Load() != isStopping || facts.Stalled == isStopping || !facts.Begun {
				t.Errorf("stopping = %v: lock taken = %v, facts = %+v", isStopping, locks.isTaken.Load(), facts)
			}
			if isStopping {
				return
			}
			mentions(t, "events", m.events, "has not begun to shut down")
			_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", Author: "ann"})
			mentions(t, "another try", err, "")
			m.wantReboots(t, 2)
		})
	}
}
