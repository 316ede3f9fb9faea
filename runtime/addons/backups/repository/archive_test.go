package repository

import (
	"errors"
	"testing"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

func TestArchivedPacks(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 40)
	n.backup(m)
	m.Archive(packNames(m)...)
	b := list(t, m)[0]
	if _, err := restore(t, m, b); !b.Archived() || !errors.Is(err, target.ErrArchived) {
		t.Fatalf("problem = %v, restore = %v; want ErrArchived", b.Problem, err)
	}
	if damage, err := OpenWithKeys(m, clusterKey).Verify(t.Context(), b); len(damage) > 0 || !errors.Is(err, target.ErrArchived) {
		t.Fatalf("Verify = %v, %v; want no damage, but ErrArchived", damage, err)
	}
	if got := n.backup(m); !got.Unchanged {
		t.Fatalf("an idle volume sent %d bytes", got.Sent)
	}

	for block := range 3 { // the first pack would be compacted
		n.data[block*blockSize]++
	}
	n.restart()
	if got := n.backup(m); !got.Archived() || got.Sent > 4*blockSize {
		t.Fatalf("result = %+v, want three blocks on top of the archive", got)
	}
	if inv := n.prune(m, 1); len(inv.Kept) != 1 || !inv.Kept[0].Archived() {
		t.Fatalf("inventory = %+v, want one archived backup", inv)
	}
	thawed := m.Clone()
	thawed.Thaw(packNames(m)...)
	wantRestorable(t, thawed, list(t, thawed)[0])

	n.ReplaceArchived = true
	wantRestorable(t, m, n.backup(m).Backup)
	n.prune(m, 1)
	wantNoGarbage(t, m)
}

func TestSuccessorCannotBuildOnArchive(t *testing.T) {
	m := new(targettest.Memory)
	newNode(t, 1, 8).backup(m)
	m.Archive(packNames(m)...)
	wantRestorable(t, m, newNode(t, 1, 8).backup(m).Backup)
}

func TestArchivedManifestHidesNoOther(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 8)
	old := n.backup(m)
	archived := m.Names()
	m.Archive(archived...)
	n.restart()
	n.backup(m)
	if inv := n.prune(m, 1); inv.Archived != 1 || inv.Unreadable != 0 {
		t.Errorf("inventory = %+v, want one archived backup", inv)
	}
	l := must(OpenWithKeys(m, clusterKey).List(t.Context(), Series{}))
	if len(l.Backups) != 1 || !errors.Is(l.Unreadable[0].Err, target.ErrArchived) {
		t.Fatalf("listing = %+v, want a readable backup and an archived one", l)
	}
	wantRestorable(t, m, l.Backups...)
	m.Thaw(archived...)
	wantRestorable(t, m, old.Backup)
}
