package containers

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func workerOnFaultyDisk(t *testing.T, reason v1.DiskFaultReason) *worker {
	h := &Host{env: &env{}, table: &table{diskFault: v1.DiskFault{Reason: reason}}}
	w := &worker{h: h, state: host.State{PID: os.Getpid()}}
	h.ctx = t.Context()
	h.workers = map[string]*worker{"web": w}
	return w
}

func TestMissedStopSignal(t *testing.T) {
	w := workerOnFaultyDisk(t, v1.DiskStalled)
	check := func(when string, want bool, pids ...int) {
		t.Helper()
		if got := w.sendMissedSignal(&forcedStop{}, 0, pids); got != want {
			t.Errorf("%s: sent = %t, want %t", when, got, want)
		}
	}
	check("without the process", false)
	w.inPreStop.Store(true)
	check("during preStop", false, os.Getpid())
	w.inPreStop.Store(false)
	check("while the worker hangs", true, os.Getpid())
	check("after the signal", false, os.Getpid())
}

func TestAwaitRemoval(t *testing.T) {
	for reason, want := range map[v1.DiskFaultReason]time.Duration{v1.DiskNoSpace: fullDiskTimeout, v1.DiskStalled: 0} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := workerOnFaultyDisk(t, reason).h.awaitRemoval(t.Context())
			if got := time.Since(began).Round(time.Second); err != nil || got != want {
				t.Errorf("%s: waited %s with error %v, want %s", reason, got, err, want)
			}
		})
	}
}
