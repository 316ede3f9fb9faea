package repository

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/encryption"
)

func TestTraffic(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 1300) // more than the windows of a restore
	n.packSize = 1 << 20
	n.backup(m)
	n.change(10)
	n.restart()
	m = m.Clone()
	b := n.backup(m)
	if sent, received := m.Sent.Load(), m.Received.Load(); sent > 11*blockSize || received > 4<<10 {
		t.Errorf("10 changed blocks: sent %d and received %d bytes", sent, received)
	}

	m = m.Clone()
	n.Recheck = time.Hour
	again := n.backup(m)
	n.prune(m, 5)
	if !again.Unchanged || again.ID != b.ID || m.Requests.Load() != 2 {
		t.Errorf("unchanged: %+v after %d requests, want 2 listings", again, m.Requests.Load())
	}

	wantRestorable(t, m, b.Backup)
	if got := m.Received.Load(); got > b.Stored*101/100 {
		t.Errorf("a restore read %d bytes of %d", got, b.Stored)
	}
}

func TestMetadataIsIncremental(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 1)
	var files []Stream
	for i := range 10_000 {
		files = append(files, stream(fmt.Sprintf("%d/%x", i/100, n.random.Uint64()), nil))
	}
	first := must(n.Backup(t.Context(), m, n.about, Streams(files...)))
	second := must(n.Backup(t.Context(), m, n.about, Streams(files[1:]...)))
	if second.Sent > first.Sent/10 {
		t.Fatalf("removing a file sent %d bytes, the first backup %d", second.Sent, first.Sent)
	}
}

func TestCompactionBoundsSpaceAndObjects(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 24)
	n.packSize = 1 << 20
	for i := range 23 { // each pack keeps one live block
		for block := i; block < 24; block++ {
			n.data[block*blockSize]++
		}
		n.backup(m)
		if inv := n.prune(m, 1); inv.Stored != m.Size() || inv.Stored > int64(sparseRatio*len(n.data)) {
			t.Fatalf("round %d: %d bytes are stored (%d reported) for %d", i, m.Size(), inv.Stored, len(n.data))
		}
	}
	for i := range 50 { // each pack stays alive
		n.data = slices.Concat(n.data[1+i:][:blockSize], n.data)
		n.backup(m)
		n.prune(m, 1)
	}
	if got := len(packNames(m)); got > maxSmallPacks+4 {
		t.Errorf("%d packs are left", got)
	}
	wantRestorable(t, m, list(t, m)...)
}

func TestSuccessors(t *testing.T) {
	for name, c := range map[string]struct {
		about   About
		foreign int
	}{
		"moved":         {About{Node: "n2", Epoch: "e1", UID: 1, Turn: 1}, 0},
		"moved back":    {About{Node: "n1", Epoch: "e1", UID: 1, Turn: 2}, 0},
		"new leader":    {About{Node: "n2", Epoch: "e1", UID: 1}, 0},
		"restored site": {About{Node: "n1", Epoch: "e2", UID: 1}, 1},
		"new volume":    {About{Node: "n1", Epoch: "e1", UID: 2}, 1},
		"cloned disk":   {About{Node: "n1", Epoch: "e1", UID: 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			m, next := new(targettest.Memory), newNode(t, 1, 12)
			newNode(t, 1, 12).backup(m)
			next.about = c.about
			b := next.backup(m)
			if b.Unchanged || b.Sent > 1<<10 {
				t.Errorf("result = %+v, want only a new manifest", b)
			}
			inv := next.prune(m, 1)
			if len(inv.Kept) != 1 || len(inv.Foreign) != c.foreign {
				t.Errorf("inventory = %+v, want %d foreign", inv, c.foreign)
			}
			check(OpenWithKeys(m, clusterKey).Remove(t.Context(), inv.Foreign...))
			wantRestorable(t, m, b.Backup)
			wantNoGarbage(t, m)
		})
	}
}

func TestOrderSurvivesClocksAndStaleNodes(t *testing.T) {
	m, old, promoted := new(targettest.Memory), newNode(t, 1, 2), newNode(t, 2, 2)
	promoted.about.Node, promoted.about.Turn = "n2", 1
	promoted.backup(m)
	promoted.about.Time = time.Unix(0, 0)
	promoted.change(1)
	want := promoted.backup(m)
	old.backup(m)
	old.prune(m, 1)
	if got := list(t, m); len(got) != 3 || got[0].ID != want.ID {
		t.Fatalf("backups = %+v, want %s first of 3", got, want.ID)
	}
}

func TestRetention(t *testing.T) {
	var backups []Backup
	for i, at := range []string{
		"2026-03-10 12:30", "2026-03-10 12:10", "1970-01-01 00:05", "2026-03-10 09:00", "1970-01-01 00:01",
		"2026-03-09 23:00", "2026-03-08 23:00", "2026-03-02 01:00", "2026-01-01 01:00",
	} {
		about := About{Time: must(time.Parse("2006-01-02 15:04", at))}
		backups = append(backups, Backup{About: about, ID: fmt.Sprint(i), upload: upload{id: uint64(i)}})
	}
	for retention, want := range map[Retention]string{
		{}: "012345678", {Last: 2}: "01", {Hours: 4}: "0235", {Days: 4}: "0256", {Weeks: 9}: "0268",
		{Last: 2, Days: 3}: "0125",
	} {
		keep, got := map[upload]bool{}, ""
		retention.mark(backups, keep)
		for _, b := range backups {
			if keep[b.upload] {
				got += b.ID
			}
		}
		if got != want {
			t.Errorf("%+v keeps %s, want %s", retention, got, want)
		}
	}
}

func TestKeys(t *testing.T) {
	m, n, ctx := new(targettest.Memory), newNode(t, 1, 2), t.Context()
	old := n.backup(m)
	must(NewWriter(clusterKey.For(State, "a/B_c.d"), t.TempDir()).Backup(ctx, m, About{}, Streams()))
	for _, name := range m.Names() {
		if data := must(m.Get(ctx, name, 0, target.All)); bytes.Contains(data, n.data[:16]) {
			t.Errorf("%s has plain text", name)
		}
	}

	var worker Key
	check(worker.UnmarshalText(must(clusterKey.For(Volume, "db").MarshalText())))
	l := must(OpenWithKeys(m, worker).List(ctx, Series{}))
	if len(l.Backups) != 1 || !errors.Is(l.Unreadable[0].Err, encryption.ErrWrongPassphrase) {
		t.Errorf("a worker lists %+v, want only its volume", l)
	}
	if got := fmt.Sprintf("%#v", worker); got != "key of warren-1/c1/volume.db/" {
		t.Errorf("a key prints as %s", got)
	}

	n.key.secret[0]++ // a new passphrase
	n.restart()
	n.backup(m)
	if inv := n.prune(m, 1); inv.Unreadable != 1 || inv.ForeignStored != old.Stored {
		t.Errorf("inventory = %+v, want the old backup reported", inv)
	}
	wantRestorable(t, m, old.Backup)
	r := OpenWithKeys(m, n.key)
	check(r.RemoveUnreadable(ctx, must(r.List(ctx, old.Series)).Unreadable...))
	if inv := n.prune(m, 1); inv.ForeignStored != 0 {
		t.Errorf("inventory = %+v, want the old packs gone", inv)
	}

	check(r.Remove(ctx, must(r.List(ctx, old.Series)).Backups...))
	if got := list(t, m); len(m.Names()) != 2 || got[0].Name != "a/B_c.d" {
		t.Errorf("objects = %q, want only the other series", m.Names())
	}
}
