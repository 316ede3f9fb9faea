package repository

import (
	"context"
	"errors"
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

func (n *node) lost(on target.Target, disk string) int {
	has := must(n.Inventory(n.t.Context(), on, n.about))
	return must(n.CountLost(n.t.Context(), has, "series", func(context.Context) (string, error) { return disk, nil }))
}

func (n *node) backups(to target.Target, count int) (oldestFirst []Backup) {
	for range count {
		n.change(20)
		oldestFirst = append(oldestFirst, n.backup(to).Backup)
	}
	return oldestFirst
}

func TestWhatCountsAsLost(t *testing.T) {
	var m *targettest.Memory
	var n *node
	var all []Backup
	remove := func(names ...string) { check(deleteAll(t.Context(), m, names)) }
	for name, c := range map[string]struct {
		happen func()
		want   int
	}{
		"everything":  {func() { remove(m.Names()...) }, 3},
		"the oldest":  {func() { remove(all[0].Object()) }, 1},
		"the newest":  {func() { remove(all[2].Object()) }, 1},
		"the data":    {func() { remove(packNames(m)...) }, 3},
		"overwritten": {func() { check(m.Put(t.Context(), all[1].Object(), markerContent)) }, 1},
		"own pruning": {func() { n.prune(m, 1) }, 0},
		"pruning with credentials that the site has, too": {func() { must(pruneAtOffice(t, m, Coverage{})) }, 2},
		"head office": {func() {
			n.AppendOnly = true
			must(pruneAtOffice(t, m, Coverage{}))
		}, 0},
		"append-only, without a receipt": {func() {
			n.AppendOnly = true
			remove(all[0].Object())
		}, 1},
		"pruning by the volume's next node": {func() {
			next := newNode(t, 2, 2)
			next.about.Node, next.about.Turn = "n2", 1
			next.backup(m)
			n.lost(m, "")
			next.prune(m, 1)
		}, 0},
		"a new passphrase": {func() { n.key.secret[0]++ }, 0},
		"those of a stolen machine": {func() {
			n = newNode(t, 2, 2)
			n.key.secret[0]++
			n.restart()
			n.backup(m)
			n.lost(m, "")
			remove(all[0].Object(), all[1].Object())
		}, 2},
	} {
		m, n = new(targettest.Memory), newNode(t, 1, 2)
		all = n.backups(m, 3)
		n.lost(m, "")
		c.happen()
		for _, when := range []string{"at first", "after the next backup"} {
			appendOnly := n.AppendOnly
			n.restart()
			n.AppendOnly = appendOnly
			if got := n.lost(m, ""); got != c.want {
				t.Errorf("%s: %d lost %s, want %d", name, got, when, c.want)
			}
			n.backups(m, 1)
		}
	}
}

func TestDisksTakeTurns(t *testing.T) {
	n, disks := newNode(t, 1, 2), map[string]*targettest.Memory{"a": {}, "b": {}}
	for i, id := range []string{"a", "b", "a", "b"} {
		n.lost(disks[id], id)
		n.backups(disks[id], 1)
		if got := n.lost(disks[id], id); got != 0 {
			t.Fatalf("%d lost after %d swaps", got, i)
		}
	}
	for _, id := range []string{"a", "b", "a"} {
		if got := n.lost(disks[id], ""); got != 0 {
			t.Fatalf("%d lost on a disk without an ID", got)
		}
	}
	n.lost(disks["b"], "b")
	if got := n.lost(new(targettest.Memory), "b"); got != 2 {
		t.Errorf("%d lost on the emptied disk, want 2", got)
	}
}

func TestOutdatedLedgerIsNoLoss(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 2)
	n.backups(m, 2)
	n.lost(m, "a")
	n.local.ledger = ledger{} // so that its file stays as it is
	n.backups(m, 1)
	n.prune(m, 1)
	n.restart()
	if got := n.lost(m, "a"); got != 0 {
		t.Errorf("%d lost with an outdated ledger", got)
	}
}

func TestKilledPruningIsNoLoss(t *testing.T) {
	for _, atOffice := range []bool{false, true} {
		for step, killed := 0, true; killed; step++ {
			m, n := new(targettest.Memory), newNode(t, 1, 2)
			n.backups(m, 3)
			n.lost(m, "")
			killed = killAt(m, step, func() {
				if atOffice {
					_, _ = pruneAtOffice(t, m, Coverage{})
				} else {
					_, _ = n.Prune(t.Context(), m, n.about, Retention{Last: 1})
				}
			})
			n.restart()
			n.AppendOnly = atOffice
			if got := n.lost(m, ""); got != 0 {
				t.Fatalf("at head office: %t; %d lost after a kill at step %d", atOffice, got, step)
			}
			wantRestorable(t, m, list(t, m)...)
		}
	}
}

func TestRefusedPruningHidesNoLoss(t *testing.T) {
	for _, protected := range []string{"", manifestSuffix} {
		m, n := new(targettest.Memory), newNode(t, 1, 2)
		n.AppendOnly = true
		all := n.backups(m, 3)
		n.lost(m, "")
		m.Before = func(op targettest.Op, name string) error {
			if op == targettest.Delete && strings.HasSuffix(name, protected) {
				return target.ErrDenied
			}
			return nil
		}
		if _, err := pruneAtOffice(t, m, Coverage{}); !errors.Is(err, target.ErrDenied) {
			t.Fatalf("prune: %v, want a refusal", err)
		}
		m.Before = nil
		check(deleteAll(t.Context(), m, []string{all[0].Object(), all[1].Object()}))
		if got := n.lost(m, ""); got != 2 {
			t.Errorf("with *%s protected: %d lost, want 2", protected, got)
		}
	}
}
