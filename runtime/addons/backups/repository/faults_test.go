package repository

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/encryption"
)

// withEachRecheck runs a test with writers that always list the packs, and with those that remember them.
func withEachRecheck(t *testing.T, test func(*testing.T, time.Duration)) {
	for _, recheck := range []time.Duration{0, time.Hour} {
		t.Run(recheck.String(), func(t *testing.T) { test(t, recheck) })
	}
}

func TestKillAtEveryStep(t *testing.T) { withEachRecheck(t, killAtEveryStep) }

func killAtEveryStep(t *testing.T, recheck time.Duration) {
	start, first := new(targettest.Memory), newNode(t, 1, 16)
	first.backup(start)
	first.change(5)
	first.backup(start)
	first.change(20) // enough for compaction
	whole := first.clone(0).backup(start.Clone()).Sent
	for step, killed := 0, true; killed; step++ {
		m, n := start.Clone(), first.clone(0)
		n.Recheck = recheck
		killed = killAt(m, step, func() {
			n.try(m)
			n.Prune(t.Context(), m, n.about, Retention{Last: 1})
		})
		n.restart()
		wantRestorable(t, m, list(t, m)...)
		if len(n.prune(m, 1).Kept) == 0 {
			t.Fatalf("step %d: no backup is left", step)
		}
		b := n.backup(m)
		if sent := m.Sent.Load(); sent > whole+blockSize/2 {
			t.Fatalf("step %d: sent %d bytes, want about %d as without a kill", step, sent, whole)
		}
		if inv := n.prune(m, 1); len(inv.Kept) != 1 || len(inv.Foreign) != 0 {
			t.Fatalf("step %d: inventory = %+v, want one backup", step, inv)
		}
		if !bytes.Equal(must(restore(t, m, b.Backup)), n.data) {
			t.Fatalf("step %d: the newest backup has old data", step)
		}
		wantNoGarbage(t, m)
	}
}

// A twin decides at any step of our backup to delete the packs that we build on, and deletes them when we are done.
func TestSlowPruningByTwin(t *testing.T) { withEachRecheck(t, slowPruningByTwin) }

func slowPruningByTwin(t *testing.T, recheck time.Duration) {
	start, first := new(targettest.Memory), newNode(t, 1, 8)
	first.backup(start)
	for step := int64(1); ; step++ {
		m, n, twin := start.Clone(), first.clone(2), first.clone(3)
		n.change(1)
		twin.change(100)
		n.Recheck, twin.Recheck = recheck, recheck
		var steps atomic.Int64
		var theirs Result
		doomed := make(chan string, 100)
		m.Before = func(op targettest.Op, name string) error {
			if steps.Add(1) == step {
				theirs = twin.backup(m)
				twin.prune(slowDeletes{m, doomed}, 1)
			}
			return nil
		}
		ours := n.backup(m)
		if steps.Load() < step {
			return
		}
		for len(doomed) > 0 {
			m.Delete(t.Context(), <-doomed)
		}
		n.prune(m, 1)
		wantRestorable(t, m, ours.Backup, theirs.Backup)
		wantNoGarbage(t, m)
	}
}

type slowDeletes struct {
	target.Target
	packs chan string
}

func (s slowDeletes) Delete(ctx context.Context, name string) error {
	if !strings.Contains(name, packsFolder) {
		return s.Target.Delete(ctx, name)
	}
	s.packs <- name
	return nil
}

// An original, a cloned disk and a restored site write one series at once, and are killed at random.
func TestTwinsWithKills(t *testing.T) { withEachRecheck(t, twinsWithKills) }

func twinsWithKills(t *testing.T, recheck time.Duration) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m, first := new(targettest.Memory), newNode(t, seed, 10)
			first.backup(m)
			nodes := []*node{first, first.clone(seed + 100), first.clone(seed + 200)}
			nodes[2].about.Epoch = "e2"
			acknowledged := make([]Backup, len(nodes))
			random := rand.New(rand.NewPCG(seed, 2))
			for range 12 {
				killed := killAt(m, random.IntN(200), func() {
					forEach(t.Context(), len(nodes), nodes, func(ctx context.Context, i int, n *node) error {
						n.Recheck = recheck
						n.change(1 + n.random.IntN(12))
						if r, err := n.try(m); err == nil {
							acknowledged[i] = r.Backup
							n.Prune(ctx, m, n.about, Retention{Last: 1})
						}
						return nil
					})
				})
				for i, n := range nodes {
					if killed {
						n.restart()
					}
					if acknowledged[i].ID != "" {
						wantRestorable(t, m, acknowledged[i])
					}
				}
			}
			for _, n := range nodes {
				n.backup(m)
				n.prune(m, 1)
			}
			if backups := list(t, m); len(backups) != len(nodes) {
				t.Fatalf("%d backups are left, want one for each node", len(backups))
			}
			wantRestorable(t, m, list(t, m)...)
			wantNoGarbage(t, m)
		})
	}
}

func TestDamageIsFoundAndHealed(t *testing.T) {
	start, first := new(targettest.Memory), newNode(t, 1, 12)
	first.backup(start)
	first.change(3)
	first.backup(start)
	backups, ctx := list(t, start), t.Context()
	for _, name := range start.Names() {
		data := must(start.Get(ctx, name, 0, target.All))
		for how, damage := range map[string]func(*targettest.Memory){
			"start":     func(m *targettest.Memory) { m.Damage(name, 0) },
			"middle":    func(m *targettest.Memory) { m.Damage(name, len(data)/2) },
			"end":       func(m *targettest.Memory) { m.Damage(name, len(data)-1) },
			"truncated": func(m *targettest.Memory) { m.Put(ctx, name, data[:len(data)/2]) },
		} {
			m, n := start.Clone(), first.clone(0)
			n.backup(m) // fills its caches
			damage(m)
			r := OpenWithKeys(m, clusterKey)
			found := must(r.Verify(ctx, backups...))
			if len(found) != 1 || found[0].Object != name {
				t.Fatalf("%s of %s: Verify = %v", how, name, found)
			}
			for _, b := range backups {
				_, err := restore(t, m, b)
				affected := slices.ContainsFunc(found[0].Backups, func(a Backup) bool { return a.ID == b.ID })
				if affected != errors.Is(err, encryption.ErrDamaged) {
					t.Fatalf("%s of %s: affected = %v, but restore = %v", how, name, affected, err)
				}
			}
			check(r.MarkDamaged(ctx, found))
			healed := n.backup(m)
			n.prune(m, 1)
			if found := must(r.Verify(ctx, healed.Backup)); len(found) > 0 || healed.Sent > 2*testPackSize {
				t.Fatalf("%s of %s: after sending %d bytes, Verify = %v", how, name, healed.Sent, found)
			}
			wantRestorable(t, m, healed.Backup)
			wantNoGarbage(t, m)
		}
	}
}

func TestCompactionHealsDamage(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 4)
	n.backup(m)
	for _, name := range packNames(m) {
		m.Damage(name, 20)
	}
	for block := 1; block < 4; block++ {
		n.data[block*blockSize]++
	}
	wantRestorable(t, m, n.backup(m).Backup)
}

func TestLostObjectsAreNoticed(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 12)
	n.backup(m)
	m.Delete(t.Context(), packNames(m)[0])
	if inv := n.prune(m, 1); inv.Kept[0].Problem == nil || list(t, m)[0].Problem == nil {
		t.Fatal("a backup with a missing pack has no problem")
	}
	wantRestorable(t, m, n.backup(m).Backup)

	n.Recheck = time.Hour
	sticks := []*targettest.Memory{{}, m}
	for i := range 6 {
		stick := sticks[i%2]
		wantRestorable(t, stick, n.backup(stick).Backup)
		if inv := n.prune(stick, 1); len(inv.Kept) != 1 || len(inv.Foreign) != 0 {
			t.Fatalf("inventory of an exchanged stick = %+v, want one backup", inv)
		}
		n.change(1)
	}
}

func TestDamagedBackupDisplacesNoOther(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 4)
	good := n.backup(m)
	n.change(1)
	n.backup(m)
	m.Delete(t.Context(), slices.Max(packNames(m)))
	n.prune(m, 1)
	wantRestorable(t, m, good.Backup)
}

func TestFullTarget(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 12)
	for range 3 {
		n.backup(m)
		n.change(100)
	}
	room := m.Size() + 2*testPackSize
	m.Capacity = room
	if _, err := n.try(m); !errors.Is(err, target.ErrFull) {
		t.Fatalf("err = %v, want ErrFull", err)
	}
	wantRestorable(t, m, list(t, m)...)
	m.Capacity = 1
	n.prune(m, 1)
	m.Capacity = room
	wantRestorable(t, m, n.backup(m).Backup)
}

func TestFailingSourceDoesNotFillTarget(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 200)
	fails := Stream{"busy", func(io.Writer) error { return errKilled }}
	for range 8 {
		n.change(2000)
		if _, err := n.Backup(t.Context(), m, n.about, Streams(stream("a", n.data), fails)); !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		n.prune(m, 1)
	}
	if m.Size() > int64(len(n.data)) {
		t.Fatalf("the target has %d bytes, want those of one attempt", m.Size())
	}
}

func TestUploadOfDeadWriterExpires(t *testing.T) {
	now := time.Now()
	m := &targettest.Memory{Now: func() time.Time { return now }}
	killAt(m, 14, func() { newNode(t, 1, 40).try(m) })
	left := packNames(m)[0]
	n := newNode(t, 2, 4)
	n.backup(m)
	n.prune(m, 1)
	if !slices.Contains(m.Names(), left) {
		t.Fatal("the pack of a recent upload was removed")
	}
	now = now.Add(abandonedAfter)
	n.change(1)
	n.backup(m)
	n.prune(m, 1)
	wantNoGarbage(t, m)
}
