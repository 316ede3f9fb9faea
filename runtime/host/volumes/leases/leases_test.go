package leases

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// sleeper starts a process that does nothing, and reports its end.
func sleeper(t *testing.T) (pid int, ended chan error) {
	t.Helper()
	c := exec.Command("sleep", "600")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	ended = make(chan error, 1)
	go func() { ended <- c.Wait() }()
	t.Cleanup(func() { _ = c.Process.Kill() })
	return c.Process.Pid, ended
}

// TestLeaseEnds: a process runs while its lease is confirmed, and is killed when it expires, whether anybody renews it or not.
func TestLeaseEnds(t *testing.T) {
	const length = 3 * time.Second // of which a busy machine may stand still for two
	table := ForDir(filepath.Join(t.TempDir(), "leases"))
	var confirms atomic.Bool
	var last atomic.Int64 // time of the last confirmation
	confirms.Store(true)
	table.SetConfirm(func(_ context.Context, task string, uid int64, _ bool) error {
		if task != "db-1-1" || uid != 7 || !confirms.Load() {
			return errors.New("no")
		}
		last.Store(int64(BootTime()))
		return nil
	})
	if err := table.Acquire(t.Context(), "db-1-1", Lease{Task: "db-1-1", UID: 7, For: length}); err != nil {
		t.Fatal(err)
	}
	pid, ended := sleeper(t)
	guarded := make(chan error, 1)
	go func() { guarded <- Enforce(table.Path("db-1-1"), pid) }()
	ctx, dies := context.WithCancel(t.Context())
	go table.Run(ctx)
	select {
	case <-ended:
		t.Fatal("it ended while it was confirmed")
	case <-time.After(length * 3 / 2):
	}
	confirms.Store(false)
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("it goes on")
	}
	if went := BootTime() - time.Duration(last.Load()); went > length+10*time.Second { // allow for a busy machine
		t.Errorf("it went on for %s after it was confirmed last", went)
	}
	if err := <-guarded; err != nil {
		t.Error(err)
	}
	if l, ok := table.Get("db-1-1"); !ok || l.Until > BootTime() {
		t.Errorf("its lease is %+v, %t", l, ok)
	}
	dies()
}

// TestNoLeaseNoProcess: a missing or unreadable file is no lease, and a released one is not written again.
func TestNoLeaseNoProcess(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "broken"), []byte(`{"until":`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"none", "broken"} {
		pid, ended := sleeper(t)
		if err := Enforce(filepath.Join(dir, name), pid); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		select {
		case <-ended:
		case <-time.After(time.Minute):
			t.Errorf("%s: the process goes on", name)
		}
	}
	table := ForDir(filepath.Join(dir, "leases"))
	if err := table.Acquire(t.Context(), "a", Lease{For: time.Minute}); err == nil {
		t.Error("there is a lease though no manager can be asked")
	}
	table.SetConfirm(func(context.Context, string, int64, bool) error { return table.Release("a") })
	if err := table.Acquire(t.Context(), "a", Lease{For: time.Minute}); err != nil {
		t.Fatal(err)
	}
	l, _ := table.Get("a")
	if err := table.renew(t.Context(), "a", l, false); err != nil || len(table.All()) != 0 {
		t.Errorf("%v, %v", err, table.All())
	}
}

// TestAskedAgainSoon: a failed renewal is retried before the next one is due, while there is time to ask another manager.
func TestAskedAgainSoon(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		table := &Table{dir: dir, added: make(chan struct{}, 1)}
		var asked []time.Time
		ctx, stop := context.WithCancel(t.Context())
		table.SetConfirm(func(_ context.Context, _ string, _ int64, begins bool) error {
			if begins {
				return nil
			}
			if asked = append(asked, time.Now()); len(asked) > 2 {
				stop()
				return nil
			}
			return errors.New("no manager answers")
		})
		if err := table.Acquire(ctx, "a", Lease{For: time.Hour}); err != nil {
			t.Fatal(err)
		}
		table.Run(ctx)
		synctest.Wait()
		if took := asked[2].Sub(asked[0]); took != 2*retryInterval {
			t.Errorf("two tries take %s", took)
		}
	})
}
