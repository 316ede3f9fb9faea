package leases

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"
)

// away is a server that does not answer. A process that waits for it continues when its writes are aborted, several times if it has several files.
type away struct {
	waits  atomic.Int64 // number of writes to abort before the process ends
	failed chan struct{}
	synced atomic.Int64
}

func (a *away) sync(*os.File) {
	<-a.failed
	a.synced.Add(1)
}

func (a *away) fail(string) {
	a.waits.Add(-1)
	select {
	case a.failed <- struct{}{}:
	default:
	}
}

// TestNothingIsSentLater: a process that was killed while it waited for a server ends, and its writes are aborted, before another node may write.
// Nothing is aborted while the server has time.
func TestNothingIsSentLater(t *testing.T) {
	a := &away{failed: make(chan struct{})}
	a.waits.Store(3)
	w := OpenMount(t.TempDir(), a.sync, a.fail)
	defer w.Close()
	ended := func() bool { return a.waits.Load() <= 0 }
	if err := w.Flush(ended, time.Minute, 50*time.Millisecond); !errors.Is(err, ErrUnflushed) || a.waits.Load() != 3 {
		t.Fatalf("before the server had its time: %v, %d", err, a.waits.Load())
	}
	if err := w.Flush(ended, 100*time.Millisecond, time.Minute); err != nil || !ended() || a.synced.Load() != 1 {
		t.Errorf("%v; it waits %d times, synced %d times", err, a.waits.Load(), a.synced.Load())
	}
}

// TestSentInTime: a server that answers receives everything.
func TestSentInTime(t *testing.T) {
	a := &away{failed: make(chan struct{})}
	close(a.failed)
	w := OpenMount(t.TempDir(), a.sync, func(string) { t.Error("what was written is made to fail") })
	defer w.Close()
	if err := w.Flush(func() bool { return true }, time.Minute, time.Minute); err != nil || a.synced.Load() != 1 {
		t.Errorf("%v, synced %d times", err, a.synced.Load())
	}
}
