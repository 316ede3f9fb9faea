package volumes

import (
	"testing"
	"testing/synctest"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestRetentionSparesTheLastGoodSnapshot(t *testing.T) {
	s, _ := snapshotsOf(t, t.TempDir(), noTasks{})
	synctest.Test(t, func(t *testing.T) {
		twice := func() []host.Snapshot {
			for range 2 {
				s.Reconcile(t.Context(), []host.SnapshotJob{{Data: "db-7", Keep: 1, Due: true}})
				<-time.After(time.Hour)
			}
			all, _ := s.List("db-7")
			return all
		}
		good := twice()[0].Name
		s.store.damage.note("db-7", "rust")
		if all := twice(); len(all) != 2 || all[0].Name != good {
			t.Errorf("snapshots = %v, want %s and the newest", all, good)
		}
		if _, err := s.Restore(t.Context(), "db-7", good, nil); err != nil || s.store.damage.isDamaged("db-7") {
			t.Errorf("a restore does not end the damage: %v", err)
		}
	})
}

// The primary could not write its record, and the status still has the sign after the failover.
func TestSignInTheStatusStaysWithItsData(t *testing.T) {
	n1, n2, l := pairOf(t, 0)
	signed := func(v host.Volume) host.Volume {
		v.Damage = "rust"
		return v
	}
	if s := n1.await(signed(n1.view(l, 0, "")), isMade); s.Damage != "rust" {
		t.Errorf("the primary reports %q, want the sign", s.Damage)
	}
	n2.await(signed(n2.view(l, 15, host.MovePromote)), isDone)
	n2.stop()
	n2.start()
	l = layout{primary: "n2", standby: "n1", turn: 20, failover: 15}
	if s := n2.await(signed(n2.view(l, 16, "")), isMade); s.Damage != "" {
		t.Errorf("the new primary reports %q, want nothing", s.Damage)
	}
	n1.await(n1.view(l, 16, host.MoveFollow), isOnTime)
	if all := Damaged(n1.dataDir); len(all) != 1 || !all[0].IsKept || n1.damage.isDamaged("db-7") {
		t.Errorf("damaged = %v, want only the kept data", all)
	}
	var event string
	n1.Warn = func(volume, reason, _ string) { event = volume + " " + reason }
	old := host.Volume{Name: "old", UID: 9, Step: v1.VolumeStep{Turn: 30, Action: v1.ActionAdopt, Data: "db-diverged-15"}}
	if s := n1.await(old, func(s host.VolumeState) bool { return s.Step.Turn != 0 }); event != "old DataDamaged" {
		t.Errorf("adopting it: %+v with the event %q, want a warning", s.Step, event)
	}
}
