package repository

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

func pruneAtOffice(t *testing.T, on target.Target, keep Coverage) ([]Backup, error) {
	r := OpenWithKeys(on, clusterKey)
	all, err := r.List(t.Context(), Series{})
	if err != nil {
		return nil, err
	}
	return r.Prune(t.Context(), all.Backups, PruneOptions{Keep: keep, Now: time.Now()})
}

// TestPruningMeetsBackup runs each of the two at every step of the other.
func TestPruningMeetsBackup(t *testing.T) {
	for outer := range 2 {
		for step := int64(1); ; step++ {
			m, n := new(targettest.Memory), newNode(t, 1, 8)
			n.AppendOnly = true
			n.backups(m, 3)
			n.lost(m, "")
			n.change(3)
			var made Backup
			actors := []func(){
				func() { must(pruneAtOffice(t, m, Coverage{})) },
				func() {
					n.lost(m, "")
					made = n.backup(m).Backup
				},
			}
			var calls atomic.Int64
			m.Before = func(targettest.Op, string) error {
				if calls.Add(1) == step {
					actors[1-outer]()
				}
				return nil
			}
			actors[outer]()
			if m.Before = nil; calls.Load() < step {
				break
			}
			left := list(t, m)
			wantRestorable(t, m, append(left, made)...)
			if lost := n.lost(m, ""); lost > 0 || len(left) > 2 {
				t.Fatalf("step %d of actor %d: %d lost, %d left", step, outer, lost, len(left))
			}
		}
	}
}

func TestAddedBackupsDisplaceNone(t *testing.T) {
	monday := time.Date(2024, 1, 1, 12, 0, 0, 0, time.UTC)
	var now time.Time
	m, n := &targettest.Memory{Now: func() time.Time { return now }}, newNode(t, 1, 1)
	for i := range 20 {
		now = monday.AddDate(0, 0, i)
		n.about.Time = now
		n.backups(m, 1)
	}
	keep := Coverage{Within: time.Hour, Days: 3, Weeks: 2}
	must(pruneAtOffice(t, m, keep))
	kept := list(t, m)
	var days []int
	for _, b := range kept {
		days = append(days, b.Time.Day())
	}
	if want := []int{20, 19, 18, 17, 14, 7}; !slices.Equal(days, want) {
		t.Fatalf("kept the days %v, want %v", days, want)
	}
	n.about.Turn++
	for i := range 40 {
		now = now.Add(time.Second)
		n.about.Time = monday.AddDate(0, 0, i).Add(time.Minute)
		n.backups(m, 1)
	}
	must(pruneAtOffice(t, m, keep))
	wantRestorable(t, m, kept...)
}

func TestOfficeSparesInEachHistory(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 1)
	first := n.backups(m, 3)
	n.about.UID++
	second := n.backups(m, 3)
	oldest := func(all []Backup) []Backup { return all[len(all)-1:] }
	pruned := must(OpenWithKeys(m, clusterKey).Prune(t.Context(), list(t, m), PruneOptions{Now: time.Now(), Spare: oldest}))
	if len(pruned) != 2 {
		t.Errorf("pruned %d backups, want 2", len(pruned))
	}
	wantRestorable(t, m, first[0], first[2], second[0], second[2])
}
