package uplink

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// A recovered manager has taken the address of a real one.
func TestWorkerOfAWorkingSiteFollowsNoBackup(t *testing.T) {
	const seen, epoch, other = 100, 5_000_000, "127.0.0.1:1"
	dir := t.TempDir()
	m := managersOf(t, dir, 1)[0]
	m.revision.Store(epoch)
	for _, c := range []struct {
		name     string
		standing pki.Standing
		epoch    int64
		silence  time.Duration // of the node's own managers; the recovered one has run for a minute
		want     error
	}{
		{"a backup beside a working site", pki.StoreRestored, epoch, time.Second, pki.ErrSiteWorks},
		{"a backup of a lost site", pki.StoreRestored, epoch, time.Hour, nil},
		{"a rehearsal", pki.StoreRehearsal, epoch, time.Hour, pki.ErrRehearsal},
		{"a backup that has met its original", pki.StoreContested, epoch, time.Hour, pki.ErrRehearsal},
		{"a takeover", pki.StoreTakesOver, epoch, time.Second, nil},
		{"the node's own store", pki.StoreContested, seen, time.Second, nil},
	} {
		m.set(func() { m.claim = pki.StoreClaim{Standing: c.standing, Epoch: c.epoch, Uptime: time.Minute} })
		u, err := Open([]string{m.address, other}, dir+"/keys", "", func([]string) error { return nil }, logr.Discard())
		if err != nil {
			t.Fatal(err)
		}
		u.Seen, u.worked = func() store.Revision { return seen }, time.Now().Add(-c.silence)
		if _, err := u.Conn.Membership.Whoami(t.Context()); err != nil {
			t.Fatal(err)
		}
		u.answered([]string{m.address}, 0) // its heartbeat names only itself
		if err := u.checkRecovered(t.Context(), epoch); !errors.Is(err, c.want) {
			t.Errorf("%s: error = %v, want %v", c.name, err, c.want)
		}
		if !slices.Contains(u.Managers(), other) {
			t.Errorf("%s: the other manager is forgotten before a list was taken", c.name)
		}
		_ = u.Close()
	}
}

func TestStartingWorkerAsksItsOtherManagers(t *testing.T) {
	const seen, epoch = 100, 5_000_000
	dir := t.TempDir()
	all := managersOf(t, dir, 2)
	restored, other := all[0], all[1]
	restored.revision.Store(epoch)
	restored.set(func() {
		restored.claim = pki.StoreClaim{Standing: pki.StoreRestored, Epoch: epoch, Uptime: time.Minute}
	})
	for revision, want := range map[int64]error{seen: pki.ErrSiteWorks, epoch: nil} {
		other.revision.Store(revision)
		u, err := Open([]string{restored.address, other.address}, dir+"/keys", "", func([]string) error { return nil }, logr.Discard())
		if err != nil {
			t.Fatal(err)
		}
		u.Seen = func() store.Revision { return seen }
		if err := u.checkRecovered(t.Context(), epoch); !errors.Is(err, want) {
			t.Errorf("beside a manager at revision %d: error = %v, want %v", revision, err, want)
		}
		_ = u.Close()
	}
}
