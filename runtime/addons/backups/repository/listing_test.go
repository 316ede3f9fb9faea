package repository

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target/targettest"
)

// newLargeSeries returns a node whose listing lasts three hours.
func newLargeSeries(t *testing.T) (*targettest.Memory, *node) {
	m, n := new(targettest.Memory), newNode(t, 1, 3*packsPerRecheck+10)
	n.packSize, n.Recheck, n.Metered = blockSize, time.Hour, true
	n.backup(m)
	return m, n
}

func (n *node) age(by time.Duration) {
	n.listedAt = n.listedAt.Add(-by)
	n.checkedAt = n.checkedAt.Add(-by)
}

func TestChangedBackupsRarelyListPacks(t *testing.T) {
	if testing.Short() {
		t.Skip("it makes many backups")
	}
	m, n := newLargeSeries(t)
	listings := 0
	m.Before = func(op targettest.Op, name string) error {
		if op == targettest.List && strings.HasSuffix(name+"/", packsFolder) {
			listings++
		}
		return nil
	}
	for range 8 {
		n.age(30 * time.Minute)
		n.change(2)
		n.backup(m)
		if inv := n.prune(m, 7); inv.Stored != m.Size() {
			t.Fatalf("%d bytes are reported, want %d", inv.Stored, m.Size())
		}
	}
	if listings != 1 {
		t.Errorf("%d listings of the packs in four hours, want 1", listings)
	}
	wantRestorable(t, m, list(t, m)...)
	wantNoGarbage(t, m)

	m.Archive(packNames(m)...)
	n.age(time.Hour)
	if b := n.prune(m, 2).Kept[0]; !b.Archived() {
		t.Errorf("problem = %v, want the sample to notice the archive", b.Problem)
	}
}

func TestNewPackIsCheckedWithoutListing(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 12)
	n.Recheck = time.Hour
	n.backup(m)
	var once sync.Once
	m.Before = func(op targettest.Op, name string) error {
		if op == targettest.Put && strings.HasSuffix(name, manifestSuffix) {
			once.Do(func() { check(m.Put(t.Context(), slices.Max(packNames(m)), []byte("truncated"))) })
		}
		return nil
	}
	n.change(1)
	wantRestorable(t, m, n.backup(m).Backup)
}

func TestLostPackCostsNoIntactBackup(t *testing.T) {
	m, n := newLargeSeries(t)
	before := packNames(m)
	n.change(2)
	n.backup(m)
	for _, name := range packNames(m) {
		if !slices.Contains(before, name) {
			check(m.Delete(t.Context(), name))
		}
	}
	n.prune(m, 1)
	left := list(t, m)
	wantRestorable(t, m, left[len(left)-1])
}
