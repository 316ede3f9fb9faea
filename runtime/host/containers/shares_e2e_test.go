//go:build e2e

package containers

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/shares"
	"warren.io/warren/runtime/internal/osfile"
)

// fakeServers have a tmpfs each, where nfs and cifs would be. One that is away holds who asks for it.
type fakeServers struct {
	shares.Kernel
	away chan struct{}
}

func (s fakeServers) Mount(_ context.Context, x host.Share, dir string) error {
	if strings.HasPrefix(x.Source, "away:") {
		<-s.away
	}
	return unix.Mount(x.Source, dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "size=1m")
}

// TestShares: two tasks have what one server has, each in its directory; one whose server is away waits for that, and nobody else does.
func TestShares(t *testing.T) {
	w := newHarness(t)
	s := fakeServers{away: make(chan struct{})}
	dir := filepath.Join(w.run, "shares")
	shares.SetSystem(dir, s, logr.Discard())
	share := func(source, path string, readOnly bool) []v1.Mount {
		return []v1.Mount{{Path: "/media", Volume: "media", ReadOnly: readOnly, Share: &v1.Share{Driver: v1.DriverNFS, Source: source, Path: path}}}
	}
	a, b, c := task("a", "sleep"), task("b", "sleep"), task("c", "sleep")
	a.Template.Mounts, b.Template.Mounts, c.Template.Mounts = share("nas:/media", "films", false), share("nas:/media", "", true), share("away:/x", "", false)
	w.set(a, b, c)
	w.awaitPhase("a", host.Running)
	w.awaitPhase("b", host.Running)
	w.await("c says what it waits for", func(all []host.State) bool {
		return all[2].Phase == host.Pulling && all[2].Message == "waits for volume media: away:/x does not answer"
	})
	if got := w.see("b", "/media")["/media"].Entries; len(got) != 1 || got[0] != "films" {
		t.Errorf("the other one sees %v", got)
	}
	for name, want := range map[string]string{"a": " /media tmpfs rw,nosuid,nodev,", "b": " /media tmpfs ro,nosuid,nodev,"} {
		if mounts, err := os.ReadFile("/proc/" + itoa(w.awaitPhase(name, host.Running).PID) + "/mounts"); err != nil || !strings.Contains(string(mounts), want) {
			t.Errorf("%s: %v\n%s", name, err, mounts)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 2 {
		t.Errorf("%v, %v", entries, err)
	}
	close(s.away)
	w.awaitPhase("c", host.Running)
	w.set()
	w.awaitNone()
	w.host.shares.Table().Prune(w.host.shares.InUse)
	w.until("nothing is mounted any more", func() bool {
		entries, err := os.ReadDir(dir)
		return err == nil && len(entries) == 0
	})
}

// TestLease: a task that writes alone starts when managers confirm that it may, and ends when they do not any more, also while warren is dead.
func TestLease(t *testing.T) {
	w := newHarness(t)
	shares.SetSystem(filepath.Join(w.run, "shares"), fakeServers{}, logr.Discard())
	var confirms atomic.Bool
	leases.ForDir(filepath.Join(w.run, "leases")).SetConfirm(func(_ context.Context, task string, uid int64, _ bool) error {
		if !confirms.Load() || task != "db" {
			return errors.New("another task may write it")
		}
		return nil
	})
	const length = 5 * time.Second // of which a busy machine may stand still for three
	db := task("db", "sleep")
	db.Template.Mounts = []v1.Mount{{Path: "/db", Volume: "db", Share: &v1.Share{Driver: v1.DriverNFS, Source: "nas:/db", Lease: meta.Duration(length)}}}
	w.set(db)
	w.await("it says what it waits for", func(all []host.State) bool {
		return all[0].Phase == host.Pulling && all[0].Message == "waits for a manager to confirm that no other task writes volume db: another task may write it"
	})
	confirms.Store(true)
	keep := func() (end func()) {
		ctx, stop := context.WithCancel(bg())
		kept := make(chan bool)
		go func() { leases.ForDir(filepath.Join(w.run, "leases")).Run(ctx); close(kept) }()
		return func() { stop(); <-kept }
	}
	end := keep()
	pid := w.awaitPhase("db", host.Running).PID
	if w.host.shims.SharedSocketOf("db") != "" {
		t.Error("its shim is shared, want one of its own")
	}
	at := leases.BootTime()
	w.until("its lease was renewed", func() bool {
		l, _ := w.host.shares.Leases().Get("db")
		return l.Until > at+length+time.Second
	})
	end()
	w.close()
	w.until("it ends by itself", func() bool { return unix.Kill(pid, 0) != nil })
	w.open()
	w.set(db)
	if s := w.awaitPhase("db", host.Exited); s.Reason != host.ReasonLost || s.Message != "managers no longer confirmed that it may write" {
		t.Errorf("%+v", s)
	}
	defer keep()()
	w.startNext(&db)
	w.set()
	w.awaitNone()
	if mounts, _ := os.ReadFile("/proc/self/mountinfo"); strings.Contains(string(mounts), w.run+"/shares/") {
		t.Errorf("it is gone, and its share is mounted:\n%s", mounts)
	}
	w.clean()
	if _, err := os.Stat(filepath.Join(w.run, "leases")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after a reset there are leases: %v", err)
	}
}

// A lease is taken before the container is made. If warren ends in between, no record says that it is held.
func TestLeaseWithoutContainer(t *testing.T) {
	w := newHarness(t)
	servers := fakeServers{away: make(chan struct{})}
	shares.SetSystem(filepath.Join(w.run, "shares"), servers, logr.Discard())
	table := w.host.shares.Leases()
	table.SetConfirm(func(context.Context, string, int64, bool) error { return nil })
	writer := func(name, source string) host.Task {
		t := task(name, "sleep")
		share := &v1.Share{Driver: v1.DriverNFS, Source: source, Lease: meta.Duration(time.Hour)}
		t.Template.Mounts = []v1.Mount{{Path: "/db", Volume: name, Share: share}}
		return t
	}
	mounted := writer("mounted", "nas:/db")
	mounted.NeedsAdmission = true
	w.set(writer("db", "away:/db"), mounted)
	w.await("one has its share", func(all []host.State) bool { return all[1].AwaitsAdmission })
	w.until("db has its lease", func() bool { return osfile.Exists(table.Path("db")) })
	w.close()
	w.open()
	w.awaitNone()
	if !osfile.Exists(table.Path("db")) {
		t.Fatal("the lease is gone before the first Set")
	}
	w.set()
	w.awaitNoOrphans()
	if osfile.Exists(table.Path("db")) || len(table.All()) > 0 {
		t.Errorf("leases are left: %+v", table.All())
	}
}
