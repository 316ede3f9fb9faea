package volumes

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/standby"
)

// breakPool restarts the machine with a pool that cannot be mounted, in which some entries are.
func (m *machine) breakPool(entries ...string) {
	m.t.Helper()
	m.stop()
	err := os.MkdirAll(m.pool().Dir, 0o700)
	for _, entry := range entries {
		err = errors.Join(err, m.removeAll(entry))
	}
	if m.start(); err != nil || m.PoolState().Fault == "" {
		m.t.Fatalf("error = %v, pool = %+v, want a fault of the pool", err, m.PoolState())
	}
}

func hasTried(s host.VolumeState) bool { return isOnTime(s) || s.Problem != "" }

func TestBrokenPoolSparesAPlainCopy(t *testing.T) {
	n1, n2, l := pairOf(t, 0)
	n2.breakPool()
	n1.write("later rows")
	if s := n2.await(n2.view(l, 0, host.MoveFollow), hasTried); s.Problem != "" {
		t.Fatal(s.Problem)
	}
	n2.await(n2.view(l, 15, host.MovePromote), isDone)
	l = layout{primary: "n2", turn: 20, failover: 15}
	if _, err := n2.Provide(n2.view(l, 30, ""), write("empty")); err == nil {
		t.Error("the copy of an earlier move replaces data that may be in the pool")
	}
	n2.await(n2.view(l, 16, ""), isMade)
	n2.expect("db-7", "later rows")
}

func TestStandbyNamesItsBrokenPool(t *testing.T) {
	for name, c := range map[string]struct {
		pooled         []string
		turn, failover int64
	}{
		"the copy is in the pool":                {[]string{".coming-db-7"}, 10, 0},
		"the node may have had the volume since": {nil, 30, 0},
		"the copy has to be kept":                {nil, 10, 15},
	} {
		_, n2, l := pairOf(t, 0)
		n2.breakPool(c.pooled...)
		l.turn, l.failover = c.turn, c.failover
		if s := n2.await(n2.view(l, 0, host.MoveFollow), hasTried); !strings.Contains(s.Standby.Copy.Message, "cannot be used") {
			t.Errorf("%s: report = %+v, want the fault of the pool", name, s.Standby.Copy)
		}
	}
}

func TestLeasesWithABrokenPool(t *testing.T) {
	n1, n2, l := pairOf(t, time.Hour)
	expect := func(what string, want standby.Verdict) {
		t.Helper()
		if got := n1.standbys.askForLease(t.Context(), "n2", "db-7", standby.Request{Turn: l.turn}); got != want {
			t.Errorf("%s: verdict = %q, want %q", what, got, want)
		}
	}
	n1.breakPool()
	expect("the data is outside the primary's pool", standby.Granted)

	n2.breakPool(".coming-db-7")
	n2.ReconcileVolumes(t.Context(), []host.Volume{n2.view(l, 15, host.MoveFailOver)})
	expect("the copy in the standby's pool may be sealed", standby.Unknown)
	n2.ReconcileVolumes(t.Context(), []host.Volume{n2.view(l, 16, host.MoveFollow)})
	expect("that failover is cancelled", standby.Granted)

	n1.breakPool("db-7")
	expect("the data is in the primary's pool", standby.Unknown)
	if _, err := n1.AdmitWriter(t.Context(), n1.view(l, 0, "")); err == nil {
		t.Error("a writer starts without its data")
	}
}
