package shares

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/hack/machine"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/leases"
)

// memory mounts a tmpfs instead of a share. While the server is away, everybody who accesses it blocks.
type memory struct {
	mu     sync.Mutex
	mounts int
	fails  error
	away   chan struct{} // nil: it answers
	early  bool          // unmounted while writes were outstanding
	late   bool          // aborted after it was unmounted
}

func (m *memory) Mount(_ context.Context, s host.Share, dir string) error {
	m.mu.Lock()
	fails, away := m.fails, m.away
	m.mounts++
	m.mu.Unlock()
	if away != nil {
		<-away
	}
	if fails != nil {
		return fails
	}
	return unix.Mount(s.Source, dir, "tmpfs", 0, "size=1m")
}

func (m *memory) Probe(string) {
	m.mu.Lock()
	away := m.away
	m.mu.Unlock()
	if away != nil {
		<-away
	}
}

func (m *memory) Sync(*os.File) { m.Probe("") }

func (m *memory) Abort(dir string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if there, _ := isMounted(dir); !there {
		m.late = true
	}
	if m.away != nil {
		close(m.away)
		m.away = nil
	}
}

func (m *memory) Unmount(dir string, how UnmountMode) error {
	m.mu.Lock()
	m.early = m.early || m.away != nil
	m.mu.Unlock()
	return unmountWith(request.run, dir, how) // waiting for a child would stop the clock of synctest
}

// table returns one for a test with a clock of its own, which stands still while anything is mounted: however slow the machine is, only a server
// that is away takes longer than patience.
func table(t *testing.T, m *memory) *Table {
	t.Helper()
	if why := machine.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	k := Open(t.TempDir(), m, logr.Discard())
	k.patience = 100 * time.Millisecond
	t.Cleanup(func() { _ = unix.Unmount(k.Path("media-7"), unix.MNT_DETACH) })
	return k
}

var media = host.Share{ID: "media-7", Driver: v1.DriverNFS, Source: "nas:/media"}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("in vain: " + what)
		}
	}
}

// TestMountedOnce: a share is mounted once for all users, adopted by the next process, and unmounted after the last.
func TestMountedOnce(t *testing.T) { synctest.Test(t, mountedOnce) }

func mountedOnce(t *testing.T) {
	m := &memory{}
	k := table(t, m)
	var all sync.WaitGroup
	for range 5 {
		all.Go(func() {
			if err := k.Mount(t.Context(), media); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	f, err := k.Open(t.Context(), media.ID, "films/new", 0, 0)
	if err != nil || m.mounts != 1 {
		t.Fatalf("%v, mounted %d times", err, m.mounts)
	}
	_ = f.Close()
	if err := os.RemoveAll(k.dir); !errors.Is(err, unix.EROFS) && !errors.Is(err, unix.EBUSY) {
		t.Errorf("%v", err)
	}
	if _, err := os.Stat(filepath.Join(k.Path(media.ID), "films/new")); err != nil {
		t.Errorf("what a server has can be removed by accident: %v", err)
	}
	next := Open(k.dir, m, logr.Discard())
	if err := next.Mount(t.Context(), media); err != nil || m.mounts != 1 {
		t.Errorf("%v, mounted %d times", err, m.mounts)
	}
	last := Open(k.dir, m, logr.Discard()) // nobody uses the share
	last.Prune(func(string) bool { return true })
	if there, _ := isMounted(k.Path(media.ID)); !there {
		t.Fatal("what is used was unmounted")
	}
	last.Prune(func(string) bool { return false })
	await(t, "it is unmounted", func() bool {
		_, err := os.Lstat(k.Path(media.ID))
		return errors.Is(err, os.ErrNotExist)
	})
}

// TestServerAway: nobody waits long for a server that is away, there is only one probe, and everything continues when it is back.
func TestServerAway(t *testing.T) { synctest.Test(t, serverAway) }

func serverAway(t *testing.T) {
	m := &memory{away: make(chan struct{})}
	k := table(t, m)
	for range 3 {
		if err := k.Mount(t.Context(), media); err == nil || err.Error() != "nas:/media does not answer" {
			t.Errorf("%v", err)
		}
	}
	synctest.Wait() // the attempt runs in the background
	if m.mounts != 1 {
		t.Errorf("asked %d times", m.mounts)
	}
	close(m.away)
	await(t, "it is mounted", func() bool { return k.Mount(t.Context(), media) == nil })
}

func TestClose(t *testing.T) { synctest.Test(t, closes) }

func closes(t *testing.T) {
	k := table(t, &memory{})
	if err := k.Mount(t.Context(), media); err != nil {
		t.Fatal(err)
	}
	if err := k.Close(); err != nil {
		t.Error(err)
	}
	if all, err := os.ReadDir(k.dir); err != nil || len(all) > 0 {
		t.Errorf("%v, %v", all, err)
	}
}

// TestServerGoes: if the server goes away later, new users do not block, and it is reported once.
func TestServerGoes(t *testing.T) { synctest.Test(t, serverGoes) }

func serverGoes(t *testing.T) {
	m := &memory{}
	k := table(t, m)
	if err := k.Mount(t.Context(), media); err != nil {
		t.Fatal(err)
	}
	all, away := func(string) bool { return true }, make(chan struct{})
	m.mu.Lock()
	m.away = away
	m.mu.Unlock()
	if err := k.Mount(t.Context(), media); err == nil {
		t.Error("a share is there whose server is not")
	}
	if silent, _ := k.Prune(all); len(silent) != 1 {
		t.Errorf("%v are silent", silent)
	}
	if silent, back := k.Prune(all); len(silent)+len(back) != 0 {
		t.Errorf("told again: %v %v", silent, back)
	}
	if silent := k.Silent(); len(silent) != 1 {
		t.Errorf("silent shares = %v, want one", silent)
	}
	close(away)
	await(t, "it is back", func() bool { _, back := k.Prune(all); return len(back) == 1 })
	if silent := k.Silent(); len(silent) != 0 {
		t.Errorf("silent shares = %v, want none", silent)
	}
}

func TestNextProcessReportsServerBack(t *testing.T) { synctest.Test(t, nextProcessReportsServerBack) }

func nextProcessReportsServerBack(t *testing.T) {
	m := &memory{}
	first := table(t, m)
	if err := first.Mount(t.Context(), media); err != nil {
		t.Fatal(err)
	}
	all := func(string) bool { return true }
	m.away = make(chan struct{})
	await(t, "it is silent", func() bool { silent, _ := first.Prune(all); return len(silent) == 1 })

	reports := func() (count int) {
		next := Open(first.dir, m, logr.Discard())
		for range 3 {
			_, back := next.Prune(all)
			count += len(back)
			synctest.Wait()
		}
		return count
	}
	if got := reports(); got != 0 {
		t.Errorf("reported as back %d times while it is away, want never", got)
	}
	close(m.away)
	if got := reports() + reports(); got != 1 {
		t.Errorf("reported as back %d times, want once", got)
	}
}

// TestRefused: after an error of the server the next call tries again.
func TestRefused(t *testing.T) { synctest.Test(t, refused) }

func refused(t *testing.T) {
	m := &memory{fails: errors.New("no")}
	k := table(t, m)
	if err := k.Mount(t.Context(), media); !errors.Is(err, m.fails) {
		t.Errorf("%v", err)
	}
	m.fails = nil
	if err := k.Mount(t.Context(), media); err != nil {
		t.Error(err)
	}
}

func TestOptions(t *testing.T) {
	var got mountCall
	err := nfsMount{Share: host.Share{Options: "ro,noatime,_netdev,soft,timeo=50,dev,x-systemd.automount"}, addr: "10.0.0.9", local: "10.0.0.2",
		mount: func(c mountCall) error { got = c; return nil }}.run()
	want := mountCall{unix.MS_RDONLY | unix.MS_NOATIME | unix.MS_NOSUID, "vers=4.2,soft,timeo=50,addr=10.0.0.9,clientaddr=10.0.0.2"}
	if err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
	if got := strings.Join(BindOptions("rw,noexec,dev"), ","); got != "nosuid,noexec" {
		t.Errorf("tasks get it with %s", got)
	}
	c := cifsCall(host.Share{User: "anna", Password: "a,b", Domain: "home", Options: "vers=3.0"}, "10.0.0.9")
	if c.data != "vers=3.0,ip=10.0.0.9,user=anna,pass=a,,b,domain=home" {
		t.Errorf("%+v", c)
	}
}

func TestErrorsSayWhatHelps(t *testing.T) {
	err := explain(unix.ENODEV, "nfs", "nas:/a")
	if !errors.Is(err, unix.ENODEV) || !strings.Contains(err.Error(), "this machine's kernel has no nfs") {
		t.Error(err)
	}
}

// TestLeave: the share of an exclusive writer stays mounted until the server has received everything, or the writes were aborted, and the task has
// ended. Otherwise they could arrive while another node writes.
func TestLeave(t *testing.T) { synctest.Test(t, leave) }

func leave(t *testing.T) {
	m := &memory{}
	k := table(t, m)
	alone := media
	alone.Exclusive = true
	if err := k.Mount(t.Context(), alone); err != nil {
		t.Fatal(err)
	}
	m.mu.Lock()
	m.away = make(chan struct{})
	m.mu.Unlock()
	if err := k.Release(media.ID, func() bool { return false }); !errors.Is(err, leases.ErrUnflushed) {
		t.Errorf("while a process is left: %v", err)
	}
	if there, _ := isMounted(k.Path(media.ID)); !there {
		t.Fatal("it is unmounted while a process is left")
	}
	m.mu.Lock()
	m.away = make(chan struct{})
	m.mu.Unlock()
	if err := k.Release(media.ID, func() bool { return true }); err != nil {
		t.Error(err)
	}
	if there, _ := isMounted(k.Path(media.ID)); there || m.early || m.late {
		t.Errorf("mounted: %t, unmounted too early: %t, forced too late: %t", there, m.early, m.late)
	}
	if err := k.Release(media.ID, func() bool { return true }); err != nil {
		t.Errorf("again: %v", err)
	}
}

func TestUnusedSMBShareWaitsForServer(t *testing.T) { synctest.Test(t, unusedSMBShareWaitsForServer) }

func unusedSMBShareWaitsForServer(t *testing.T) {
	m := &memory{}
	k := table(t, m)
	films := host.Share{ID: media.ID, Driver: v1.DriverCIFS, Source: "//nas/films"}
	if err := k.Mount(t.Context(), films); err != nil {
		t.Fatal(err)
	}
	isPruned := func() bool {
		k.Prune(func(string) bool { return false })
		await(t, "the attempt ends", func() bool {
			k.mu.Lock()
			defer k.mu.Unlock()
			return k.mounts[films.ID] == nil || !k.mounts[films.ID].unmounting
		})
		return !k.stillMounted(films.ID)
	}
	m.away = make(chan struct{})
	for range 2 {
		if isPruned() {
			t.Error("the share was unmounted while its server is away")
		}
	}
	if err := k.Mount(t.Context(), films); err == nil || err.Error() != "//nas/films does not answer" {
		t.Errorf("a new user gets %v, want that the server does not answer", err)
	}
	close(m.away)
	await(t, "it is unmounted", isPruned)

	if err := k.Mount(t.Context(), films); err != nil {
		t.Fatal(err)
	}
	m.away = make(chan struct{})
	defer close(m.away)
	early := isPruned()
	time.Sleep(maxUnmountDelay) // on the clock of the test
	if late := isPruned(); early || !late {
		t.Errorf("without any answer: unmounted at once = %t, after the delay = %t, want only the latter", early, late)
	}
}
