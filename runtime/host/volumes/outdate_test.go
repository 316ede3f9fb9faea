package volumes

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/standby"
)

// reachManagers gives the machine managers that grant what it has reported.
func (m *machine) reachManagers(v host.Volume) {
	p := *m.standbys.peers.Load()
	p.Confirm = func(ctx context.Context, _ string, r standby.Request) standby.Verdict {
		if s := m.ReconcileVolumes(ctx, []host.Volume{v})[0].Standby; s != nil && s.Writer.Behind == r.Behind {
			return standby.Granted
		}
		return standby.Unknown
	}
	m.standbys.peers.Store(&p)
}

// snapshotOf makes the snapshot "good" with a text, and leaves the data as pairOf has made it.
func (m *machine) snapshotOf(text string) {
	m.write(text)
	if _, err := m.snapshots.Load().Make(m.t.Context(), "db-7", host.Snapshot{Name: "good"}, nil); err != nil {
		m.t.Fatal(err)
	}
	m.write("copied")
}

func (m *machine) restoreSnapshot() error {
	_, err := m.snapshots.Load().Restore(m.t.Context(), "db-7", "good", nil)
	return err
}

func TestReplacedDataOutdatesTheCopy(t *testing.T) {
	for name, replace := range map[string]func(*machine, host.Volume) error{
		"snapshot": func(m *machine, _ host.Volume) error { return m.restoreSnapshot() },
		"snapshot of lost data": func(m *machine, _ host.Volume) error {
			return errors.Join(os.RemoveAll(filepath.Join(m.dir, "db-7")), m.restoreSnapshot())
		},
		"step": func(m *machine, v host.Volume) error {
			v.Step = v1.VolumeStep{Turn: 30, Action: v1.ActionEmpty}
			s := m.await(v, func(s host.VolumeState) bool { return s.Step.Turn != 0 })
			if s.Step.Error != "" || s.Standby.Writer.Behind >= 0 {
				m.t.Errorf("result = %+v with %+v, want a success with an outdated copy", s.Step, s.Standby.Writer)
			}
			return write("restored")(m.path("db-7"))
		},
	} {
		for mode, maxLoss := range map[string]time.Duration{"manual": 0, "automatic": time.Hour} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				n1, n2, l := pairOf(t, maxLoss)
				own, follow := n1.view(l, 0, ""), n2.view(l, 0, host.MoveFollow)
				own.Standby.WriterTurn = l.turn
				n1.snapshotOf("restored")
				n1.reachManagers(own)
				if err := replace(n1, own); err != nil {
					t.Fatal(err)
				}
				n1.stop()
				n1.start()
				follow.Standby.Behind = n1.await(own, isMade).Standby.Writer.Behind
				if follow.Standby.Behind >= 0 {
					t.Fatalf("behind = %d after a restart, want a negative number", follow.Standby.Behind)
				}
				n2.ReconcileVolumes(t.Context(), []host.Volume{follow})
				n1.await(own, func(s host.VolumeState) bool { return s.Standby.Writer.Behind == 0 })
				n2.expect(".coming-db-7", "restored")
				own.Standby.Lost = l.turn
				if lost := n1.await(own, isMade).Standby.Writer.Lost; lost != 0 {
					t.Errorf("lost = %d after the copy, want 0", lost)
				}
				if name == "snapshot of lost data" {
					n2.expect("kept/db-diverged-1", "copied")
				} else if kept := keptIn(t, n2.Store); len(kept) > 0 {
					t.Errorf("kept data = %v, want none", kept)
				}
			})
		}
	}
}

// The order to keep the copy has to outlast the terms in which it was given, and the node that gave it.
func TestAbsentStandbyKeepsTheLostData(t *testing.T) {
	t.Parallel()
	n1, n2, l := pairOf(t, 0)
	own := n1.view(l, 0, "")
	n1.snapshotOf("restored")
	n1.reachManagers(own)
	n2.stop()
	if err := errors.Join(os.RemoveAll(filepath.Join(n1.dir, "db-7")), n1.restoreSnapshot()); err != nil {
		t.Fatal(err)
	}
	lost := n1.await(own, isMade).Standby.Writer.Lost

	n3 := &machine{t: t, name: "n3", dataDir: t.TempDir(), mesh: n1.mesh}
	n3.start()
	n2.start()
	for _, standby := range []*machine{n3, n2, n3, n2} {
		l.standby, l.turn = standby.name, l.turn+1
		own, follow := n1.view(l, 0, ""), standby.view(l, 0, host.MoveFollow)
		own.Standby.Lost, follow.Standby.Lost = lost, lost
		n1.await(own, isMade)
		standby.await(follow, func(s host.VolumeState) bool { return isOnTime(s) && s.Standby.Copy.Turn == l.turn })
		lost = n1.await(own, func(s host.VolumeState) bool { return s.Standby.Writer.Behind == 0 }).Standby.Writer.Lost
		standby.expect(".coming-db-7", "restored")
	}
	n2.expect("kept/db-diverged-1", "copied")
	if kept := append(keptIn(t, n2.Store), keptIn(t, n3.Store)...); len(kept) != 1 {
		t.Errorf("kept data = %v, want only the copy of the lost data", kept)
	}
}

func TestRestoreWithoutManagersTellsTheStandby(t *testing.T) {
	t.Parallel()
	n1, n2, l := pairOf(t, time.Hour)
	n1.snapshotOf("restored")
	n1.mesh.Delete("n1") // so that no copy follows
	n2.stop()
	n2.start()
	follow := n2.view(l, 0, host.MoveFollow)
	n2.ReconcileVolumes(t.Context(), []host.Volume{follow})
	err := n1.restoreSnapshot()
	for end := time.Now().Add(time.Minute); errors.Is(err, host.ErrNotPossible) && time.Now().Before(end); {
		err = n1.restoreSnapshot() // on a busy disk, the standby answers too late
	}
	if err != nil {
		t.Fatal(err)
	}
	if c := n2.ReconcileVolumes(t.Context(), []host.Volume{follow})[0].Standby.Copy; !c.Outdated {
		t.Errorf("report = %+v, want an outdated copy", c)
	}
}

func TestRestoreThatAFailoverCouldUndoIsRefused(t *testing.T) {
	t.Parallel()
	n1, n2, l := pairOf(t, time.Hour)
	n1.snapshotOf("restored")
	n2.stop()
	if err := n1.restoreSnapshot(); !errors.Is(err, host.ErrNotPossible) {
		t.Errorf("restore: %v, want a refusal", err)
	}
	n1.expect("db-7", "copied")
	if w := n1.await(n1.view(l, 0, ""), isMade).Standby.Writer; w.Behind != 0 {
		t.Errorf("report = %+v, want no word of a restore", w)
	}
}

func TestDiscardedDataOutdatesTheCopy(t *testing.T) {
	t.Parallel()
	n1, n2, l := pairOf(t, time.Hour)
	own := n1.view(l, 0, "")
	own.Standby.WriterTurn = l.turn
	n1.reachManagers(own)
	if err := n1.snapshots.Load().discardForRestore("db-7"); err != nil {
		t.Fatal(err)
	}
	expectOutdated := func(when string) {
		t.Helper()
		s := n1.ReconcileVolumes(t.Context(), []host.Volume{own})[0]
		if s.Made || s.Standby == nil || s.Standby.Writer.Behind >= 0 {
			t.Errorf("%s: made = %t with %+v, want no data and an outdated copy", when, s.Made, s.Standby)
		}
	}
	expectOutdated("at once")
	n1.stop()
	n1.start()
	expectOutdated("after a restart")
	own.Standby.Turn++
	expectOutdated("under new terms")

	l.maxLoss = 0 // or the promotion would wait out a lease
	n2.await(n2.view(l, 15, host.MovePromote), isDone)
	n2.await(n2.view(layout{primary: "n2", standby: "n1", turn: 20, failover: 15}, 16, ""), isMade)
	n2.expect("db-7", "copied")
}

func TestDiscardThatAFailoverCouldUndoIsRefused(t *testing.T) {
	t.Parallel()
	n1, n2, _ := pairOf(t, time.Hour)
	n2.stop()
	if err := n1.snapshots.Load().discardForRestore("db-7"); !errors.Is(err, host.ErrNotPossible) {
		t.Fatalf("discard: %v, want a refusal", err)
	}
	n1.expect("db-7", "copied")
}
