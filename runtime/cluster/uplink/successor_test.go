package uplink

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"

	"warren.io/warren/runtime/store"
)

func TestOnlyANewSuccessorIsFollowed(t *testing.T) {
	const seen = 100
	dir := t.TempDir()
	own, foreign := managersOf(t, dir, 1)[0], managersOf(t, t.TempDir(), 1)[0]
	for _, c := range []struct {
		name     string
		stranger *boss
		epoch    int64
		follows  bool
	}{
		{"a rehearsal", own, 0, false},
		{"an earlier successor", own, seen, false},
		{"a successor in another cluster", foreign, seen + 1, false},
		{"a successor", own, seen + 1, true},
	} {
		c.stranger.epoch.Store(c.epoch)
		at := netip.MustParseAddrPort(c.stranger.address)
		old := netip.AddrPortFrom(at.Addr().Next(), at.Port()).String()
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		var saved []string
		save := func(managers []string) error {
			saved = managers
			return nil
		}
		log := funcr.New(func(_, _ string) { stop() }, funcr.Options{Verbosity: 1}) // each decision is logged
		u, err := Open([]string{old}, dir+"/keys", "", save, log)
		if err != nil {
			t.Fatal(err)
		}
		u.NoteStranger(at.Addr())
		u.FollowSuccessors(ctx, func() store.Revision { return seen })
		stop()
		if slices.Equal(saved, []string{at.String()}) != c.follows || slices.Contains(u.Managers(), old) == c.follows {
			t.Errorf("%s: the managers are %q, and %q are saved", c.name, u.Managers(), saved)
		}
		_ = u.Close()
	}
}
