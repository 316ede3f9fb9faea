package uplink

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/store"
)

func TestSightingsGetEveryOtherTry(t *testing.T) {
	const heard = "127.0.0.9:1"
	u := &Uplink{managers: []string{"127.0.0.1:1", "127.0.0.2:1", "localhost:1", heard}}
	want := []string{heard, "127.0.0.1:1", heard, "127.0.0.2:1", heard, "localhost:1"}
	var got []string
	for range want {
		u.preferSightings([]netip.Addr{netip.MustParseAddrPort(heard).Addr()})
		got = append(got, u.current())
		u.advance()
	}
	if !slices.Equal(got, want) {
		t.Errorf("tries = %v, want %v", got, want)
	}
}

func TestSightedManagerIsSavedOnlyIfItIsCurrent(t *testing.T) {
	const known, sighted, seen = "127.0.0.1:1", "127.0.0.9:1", 100
	for rev, want := range map[store.Revision]string{seen - 1: known, seen: sighted} {
		conn, _ := net.Pipe()
		u := &Uplink{managers: []string{known, sighted}, saved: []string{known}, next: 1, conn: conn, log: logr.Discard(),
			save: func([]string) error { return nil }, Seen: func() store.Revision { return seen }}
		if u.answered([]string{sighted}, 0); !slices.Equal(u.saved, []string{known}) {
			t.Errorf("before a list, %q are saved", u.saved)
		}
		if u.listed(rev); !slices.Equal(u.saved, []string{want}) || u.current() != want {
			t.Errorf("after a list at %d, %q are saved and calls go to %s, want %s", rev, u.saved, u.current(), want)
		}
		if u.next = slices.Index(u.managers, sighted); u.wasOutdated() != (want == known) {
			t.Errorf("after a list at %d, the next answer of that manager counts: %t", rev, !u.wasOutdated())
		}
	}
}

func TestLateAnswerOfAnOutdatedManagerIsIgnored(t *testing.T) {
	const known, sighted, seen = "127.0.0.1:1", "127.0.0.9:1", 100
	conn, _ := net.Pipe()
	u := &Uplink{managers: []string{known, sighted}, saved: []string{known}, next: 1, conn: conn, log: logr.Discard(),
		save: func([]string) error { return nil }, Seen: func() store.Revision { return seen }}
	u.listed(seen - 1)
	if u.answered([]string{sighted}, 0) != nil || u.proved {
		t.Error("the answer counts for the next manager")
	}
	if !slices.Equal(u.saved, []string{known}) {
		t.Errorf("%q are saved, want only %s", u.saved, known)
	}
}
