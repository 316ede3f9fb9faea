package volumes

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/standby"
)

// machine is a node that reaches the others in its mesh, and no manager.
type machine struct {
	*Store
	*env
	t       *testing.T
	name    string
	dataDir string
	mesh    *sync.Map // of machines, by name
	poked   chan struct{}
	stop    func()
}

func (m *machine) start() {
	k, poked := Open(m.dataDir, logr.Discard()), make(chan struct{}, 1)
	m.Store, m.env, m.poked = k, k.env, poked
	k.Snapshots(noTasks{})
	k.OnChange(func() {
		select {
		case poked <- struct{}{}:
		default:
		}
	})
	ctx, cancel := context.WithCancel(context.Background())
	k.SetPeers(ctx, Peers{
		Dial: func(_ context.Context, node string) (net.Conn, error) {
			serve, ok := m.mesh.Load(node)
			if !ok {
				return nil, &net.OpError{Op: "dial", Err: errors.New("no route")}
			}
			near, far := net.Pipe()
			go serve.(func(string, net.Conn))(m.name, far)
			return near, nil
		},
		Confirm:      func(context.Context, string, standby.Request) standby.Verdict { return standby.Unknown },
		Unleased:     func(string, string) ([]string, error) { return nil, nil },
		DiskIsBroken: func() bool { return false },
	})
	m.mesh.Store(m.name, func(node string, conn net.Conn) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		k.Serve(ctx, node, conn)
	})
	m.stop = func() {
		m.mesh.Delete(m.name)
		cancel()
		x := k.custodian.volumes.get("db-7")
		x.mu.Lock() // waits for a running round
		defer x.mu.Unlock()
	}
	m.t.Cleanup(m.stop)
}

// layout is what the leader has decided.
type layout struct {
	primary, standby string
	turn, failover   int64
	maxLoss          time.Duration
}

// view returns what the agent of the machine would ask for, in a turn of a move.
func (m *machine) view(l layout, turn int64, step host.MoveStep) host.Volume {
	v := host.Volume{Name: "db", UID: 7, Made: true, Turn: turn, Move: step, Standby: host.Standby{
		Node: l.standby, Turn: l.turn, Every: time.Minute, MaxLoss: l.maxLoss, Failover: l.failover, Here: l.standby == m.name}}
	if l.primary != m.name {
		v.From = l.primary
	}
	return v
}

func (m *machine) await(v host.Volume, done func(host.VolumeState) bool) host.VolumeState {
	m.t.Helper()
	return until(m.t, m.Store, m.poked, v, done)
}

func (m *machine) write(text string) {
	if err := write(text)(m.path("db-7")); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) expect(dir, want string) {
	m.t.Helper()
	if got := read(m.t, filepath.Join(m.dir, dir, contentDir)); got != want {
		m.t.Errorf("%s on %s has %q, want %q", dir, m.name, got, want)
	}
}

func isMade(s host.VolumeState) bool   { return s.Made }
func isDone(s host.VolumeState) bool   { return s.Done }
func isOnTime(s host.VolumeState) bool { return s.Standby.Copy.Within != 0 }

// pairOf returns a primary with the data "copied", and a standby that has a copy of it.
func pairOf(t *testing.T, maxLoss time.Duration) (n1, n2 *machine, l layout) {
	mesh := new(sync.Map)
	n1 = &machine{t: t, name: "n1", dataDir: t.TempDir(), mesh: mesh}
	n2 = &machine{t: t, name: "n2", dataDir: t.TempDir(), mesh: mesh}
	n1.start()
	n2.start()
	if _, err := n1.Provide(host.Volume{Name: "db", UID: 7}, write("copied")); err != nil {
		t.Fatal(err)
	}
	l = layout{primary: "n1", standby: "n2", turn: 10, maxLoss: maxLoss}
	n1.await(n1.view(l, 0, ""), isMade)
	n2.await(n2.view(l, 0, host.MoveFollow), isOnTime)
	return n1, n2, l
}

func TestSwitchoverLosesNothing(t *testing.T) {
	n1, n2, l := pairOf(t, 0)
	n1.write("the last row")
	n1.await(n1.view(l, 1, host.MoveFreeze), func(s host.VolumeState) bool { return s.Still == 1 })
	n2.await(n2.view(l, 1, host.MoveFinish), isDone)
	l = layout{primary: "n2", standby: "n1", turn: 20, maxLoss: time.Hour}
	if w := n2.await(n2.view(l, 2, ""), isMade).Standby.Writer; w.Turn != l.turn || w.Behind != 0 {
		t.Errorf("first report = %+v, want one that allows a failover", w)
	}
	n2.expect("db-7", "the last row")

	n2.stop() // the old data is a whole copy at once
	n1.await(n1.view(l, 2, host.MoveFollow), isOnTime)
	n1.expect(".coming-db-7", "the last row")
	if kept := keptIn(t, n1.Store); len(kept) > 0 {
		t.Errorf("kept data = %v, want none", kept)
	}
}

func TestReturningNodeKeepsItsData(t *testing.T) {
	for _, step := range []host.MoveStep{host.MoveFollow, host.MoveClear, host.MoveFetch} {
		t.Run(string(step), func(t *testing.T) {
			n1, n2, old := pairOf(t, 0)
			n1.write("never copied")
			n1.stop()
			n2.stop()
			n2.start()
			n2.await(n2.view(old, 15, host.MovePromote), isDone)
			l := layout{primary: "n2", turn: 20, failover: 15}
			if step == host.MoveFollow {
				l.standby = "n1"
			}
			n2.await(n2.view(l, 16, ""), isMade)
			n2.expect("db-7", "copied")

			n1.start()
			n1.SetSource(func(context.Context, string) (io.ReadWriteCloser, error) { return nil, io.EOF })
			if _, err := n1.AdmitWriter(t.Context(), n1.view(old, 0, "")); err == nil || !strings.Contains(err.Error(), "has taken over") {
				t.Errorf("a writer with the old view: %v, want a refusal", err)
			}
			n1.await(n1.view(l, 17, step), func(s host.VolumeState) bool { return s.Standby != nil && s.Standby.Kept == "db-diverged-15" })
			switch step {
			case host.MoveFollow:
				n1.await(n1.view(l, 17, step), isOnTime)
				n1.expect(".coming-db-7", "copied")
			case host.MoveClear:
				n1.await(n1.view(l, 17, step), isDone)
			}
			n1.expect("kept/db-diverged-15", "never copied")
		})
	}
}

// After a power cut, the node that has taken over may believe that it still is the standby.
func TestOldViewOfPromotedStandby(t *testing.T) {
	n1, n2, old := pairOf(t, 0)
	n2.await(n2.view(old, 15, host.MovePromote), isDone)
	n2.await(n2.view(layout{primary: "n2", standby: "n1", turn: 20, failover: 15}, 16, ""), isMade)
	n2.write("new rows")
	n2.stop()
	n2.start()
	n2.await(n2.view(old, 0, host.MoveFollow), func(s host.VolumeState) bool { return strings.Contains(s.Standby.Copy.Message, "newer data") })
	n2.expect("db-7", "new rows")
	if verdict, err := n1.standbys.askStandby(t.Context(), "n2", "db-7", standby.Request{Turn: old.turn}); verdict != standby.Refused {
		t.Errorf("verdict = %q, %v; want a refusal", verdict, err)
	}
}

func TestStandbyRenewsLease(t *testing.T) {
	n1, n2, l := pairOf(t, time.Hour)
	if err := n1.ConfirmWriter(t.Context(), "db-7"); err != nil {
		t.Fatal(err)
	}
	n1.stop()
	n1.start()
	unleased := layout{primary: "n1", standby: "n3", turn: 5}
	if leased, err := n1.AdmitWriter(t.Context(), n1.view(unleased, 0, "")); !leased {
		t.Errorf("an older view lets a writer start without a lease: %v", err)
	}
	if s := n2.ReconcileVolumes(t.Context(), []host.Volume{n2.view(l, 15, host.MovePromote)})[0]; s.Done {
		t.Error("the standby is ready to take over while the lease lasts")
	}
	if err := n1.ConfirmWriter(t.Context(), "db-7"); err == nil {
		t.Error("the lease is renewed during a promotion")
	}
}

func TestFirstWriterGetsALeaseBeforeTheTerms(t *testing.T) {
	for name, c := range map[string]struct {
		decided    host.Standby
		keepsLease bool
	}{
		"automatic failover": {host.Standby{Node: "n2", Turn: 10, MaxLoss: time.Minute}, true},
		"too few managers":   {host.Standby{Node: "n2", Turn: 10}, false},
		"no other node":      {host.Standby{}, false},
	} {
		n1 := &machine{t: t, name: "n1", dataDir: t.TempDir(), mesh: new(sync.Map)}
		n1.start()
		v := host.Volume{Name: "db", UID: 7, Standby: host.Standby{AwaitsLeases: true}}
		n1.ReconcileVolumes(t.Context(), []host.Volume{v})
		leased, err := n1.AdmitWriter(t.Context(), v)
		if err := errors.Join(err, n1.ConfirmWriter(t.Context(), "db-7")); err != nil || !leased || !n1.NeedsLease("db-7") {
			t.Fatalf("%s: the first writer holds no lease: %v", name, err)
		}
		if _, err := n1.Provide(v, write("rows")); err != nil {
			t.Fatal(err)
		}
		v.Made, v.Standby = true, c.decided
		n1.await(v, isMade)
		if got := n1.NeedsLease("db-7"); got != c.keepsLease {
			t.Errorf("%s: the writer keeps its lease: %t, want %t", name, got, c.keepsLease)
		}
	}
}

// Leases are renewed beside the controllers, and each renewal may lift one for good.
func TestFirstLeaseIsNotLiftedEarly(t *testing.T) {
	v := host.Volume{Name: "db", UID: 7, Standby: host.Standby{AwaitsLeases: true}}
	decided := v
	decided.Standby = host.Standby{Node: "n2", Turn: 10, MaxLoss: time.Minute}
	for name, known := range map[string][]host.Volume{
		"the volume is not known yet":   nil,
		"its terms are not on disk yet": {decided},
	} {
		n1 := &machine{t: t, name: "n1", dataDir: t.TempDir(), mesh: new(sync.Map)}
		n1.start()
		if leased, err := n1.AdmitWriter(t.Context(), v); err != nil || !leased {
			t.Fatalf("%s: the first writer gets no lease: %v", name, err)
		}
		if n1.views.set(known); !n1.NeedsLease("db-7") {
			t.Errorf("%s: the first writer loses its lease", name)
		}
	}
}

func TestOnlyTheStandbyGetsData(t *testing.T) {
	n1, _, l := pairOf(t, 0)
	n3 := &machine{t: t, name: "n3", dataDir: t.TempDir(), mesh: n1.mesh}
	n3.start()
	l.standby = "n3"
	s := n3.await(n3.view(l, 0, host.MoveFollow), func(s host.VolumeState) bool { return s.Standby.Copy.Message != "" })
	if c := s.Standby.Copy; !c.Time.IsZero() || !strings.Contains(c.Message, "not recorded this standby") {
		t.Errorf("report = %+v, want a refusal", c)
	}
	s = n3.await(n3.view(l, 15, host.MovePromote), func(s host.VolumeState) bool { return s.Problem != "" })
	if s.Done || s.Problem != custody.ErrNoCopy.Error() {
		t.Errorf("promotion without a copy: %+v", s)
	}
}

func TestCopyOutlivesItsVolume(t *testing.T) {
	_, n2, _ := pairOf(t, 0)
	n2.ReconcileVolumes(t.Context(), nil)
	kept, err := n2.KeptData()
	if err != nil || !slices.ContainsFunc(kept, func(k v1.KeptData) bool { return k.ID == "db-7" && k.Form == v1.KeptStray }) {
		t.Fatalf("kept data = %v, %v; want the copy", kept, err)
	}
	again := host.Volume{Name: "db", UID: 9, Step: v1.VolumeStep{Turn: 30, Action: v1.ActionReplace, Data: "db-7"}}
	if s := n2.await(again, func(s host.VolumeState) bool { return s.Step.Turn != 0 }); s.Step.Error != "" {
		t.Fatal(s.Step.Error)
	}
	n2.expect("db-9", "copied")
}
