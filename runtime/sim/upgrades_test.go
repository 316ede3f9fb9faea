package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/upgrades/upgradetest"
	"warren.io/warren/runtime/store"
)

const (
	installedVersion = meta.Release + "+fake"
	wantedVersion    = meta.Release + "+next"
)

// upgradeOf returns a copy of the Upgrade, or a new one.
func upgradeOf(w *Cluster) *v1.Upgrade {
	u := meta.New[v1.Upgrade](v1.UpgradeName)
	if stored, err := w.store.Get(context.Background(), u.Key()); err == nil {
		return stored.Clone().(*v1.Upgrade)
	}
	u.Spec = v1.UpgradeSpec{Version: wantedVersion, Probation: meta.Duration(10 * time.Second)}
	return u
}

// declareUpgrade writes the Upgrade, with the annotations of requests.
func declareUpgrade(t *testing.T, w *Cluster, requests ...string) {
	t.Helper()
	u := upgradeOf(w)
	for _, annotation := range requests {
		u.Metadata.Annotate(annotation, u.Status.Attempt)
	}
	if err := w.User(store.Op{Verb: store.Put, Key: u.Key(), Object: u, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
}

// allRun returns an error unless all machines run a version for good.
func allRun(w *Cluster, version string) error {
	var others []string
	for _, n := range w.nodes {
		if facts := n.machine.Facts(); facts.Version != version || facts.FallbackVersion != "" {
			others = append(others, n.name)
		}
	}
	if len(others) == 0 {
		return nil
	}
	err := fmt.Errorf("seed %d: %v do not run %s for good: %+v", w.Seed, others, version, upgradeOf(w).Status)
	for _, name := range meta.SortedKeys(w.check.nodes) {
		st := w.check.nodes[name].Status
		err = fmt.Errorf("%w\n%s: %s %s %v %v", err, name, st.State, st.Version, st.UpgradeOrder, st.Upgrade)
	}
	return err
}

// watchUpgrade runs for five minutes, in which no two nodes may be off together, and checks the phase and the wait.
func watchUpgrade(t *testing.T, w *Cluster, want string) {
	t.Helper()
	for range 300 {
		run(t, w, time.Second)
		if off := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.off }); len(off) > 1 {
			t.Fatalf("seed %d: %s and %s restart together", w.Seed, off[0].name, off[1].name)
		}
	}
	st := upgradeOf(w).Status
	if got := strings.TrimSpace(fmt.Sprint(st.Phase, " ", st.Waiting.Reason)); got != want {
		t.Fatalf("seed %d: status = %+v, want %s", w.Seed, st, want)
	}
}

func wantVersion(t *testing.T, w *Cluster, version string) {
	t.Helper()
	if err := allRun(w, version); err != nil {
		t.Fatal(err)
	}
}

func siteToUpgrade(t *testing.T, seed uint64) *Cluster {
	t.Helper()
	w := smallSite(seed, 3)
	put(t, w, Service("web", "hello:1", 4, nil))
	settle(t, w, time.Minute)
	return w
}

func TestUpgradeAndBack(t *testing.T) {
	for seed := range uint64(5) {
		w := siteToUpgrade(t, seed)
		wantNoStarts(t, w, func() {
			declareUpgrade(t, w)
			watchUpgrade(t, w, "Unconfirmed Confirmation")
			declareUpgrade(t, w, v1.AnnotationUpgradeRollback)
			watchUpgrade(t, w, "RolledBack")
			wantVersion(t, w, installedVersion)

			declareUpgrade(t, w, v1.AnnotationUpgradeRetry)
			watchUpgrade(t, w, "Unconfirmed Confirmation")
			for _, n := range w.nodes { // as after a long outage
				n.program.Withdraw()
			}
			run(t, w, 2500*time.Millisecond)
			watchUpgrade(t, w, "Unconfirmed Confirmation")
			if err := silent(w); err != nil {
				t.Fatal(err)
			}
			declareUpgrade(t, w, v1.AnnotationUpgradeConfirm)
			watchUpgrade(t, w, "Confirmed")
			wantVersion(t, w, wantedVersion)
		})
	}
}

func TestBadReleases(t *testing.T) {
	for name, c := range map[string]struct {
		release upgradetest.Release
		silence time.Duration
		want    string
	}{
		"unsigned":       {upgradetest.Release{Refused: true}, time.Second, "Upgrading Refused"},
		"does not start": {upgradetest.Release{FailsAtStart: true}, time.Second, "RolledBack"},
		"hangs":          {upgradetest.Release{FailsAtStart: true}, 2 * time.Minute, "RolledBack"},
		"crashes later":  {upgradetest.Release{FailsAfter: 2 * time.Minute}, time.Second, "RolledBack"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(3) {
				w := siteToUpgrade(t, seed)
				bad := &w.nodes[seed].program
				bad.Releases[wantedVersion], bad.restartTime = c.release, c.silence
				wantNoStarts(t, w, func() {
					declareUpgrade(t, w)
					watchUpgrade(t, w, c.want)
				})
				wantVersion(t, w, installedVersion)
				if bad.restarts > 2 {
					t.Errorf("seed %d: %d restarts, want one trial at most", seed, bad.restarts)
				}
			}
		})
	}
}

func TestUpgradeWaitsForHealth(t *testing.T) {
	w := siteToUpgrade(t, 1)
	large := Service("large", "hello:1", 1, func(s *v1.Service) { s.Spec.Resources.Reservations.CPU = 2000 })
	put(t, w, large)
	declareUpgrade(t, w)
	watchUpgrade(t, w, "Upgrading Unhealthy")
	wantVersion(t, w, installedVersion)
	put(t, w, Service("large", "hello:1", 1, nil))
	watchUpgrade(t, w, "Unconfirmed Confirmation")
}

func TestAbsentNodeFollowsUpgrade(t *testing.T) {
	w := smallSite(1, 2)
	for _, s := range immobileServices("hello:1") {
		put(t, w, s)
	}
	settle(t, w, time.Minute)
	w.Cut(0, 12*time.Minute)
	run(t, w, 90*time.Second)
	declareUpgrade(t, w)
	watchUpgrade(t, w, "Unconfirmed Confirmation")
	declareUpgrade(t, w, v1.AnnotationUpgradeConfirm)
	watchUpgrade(t, w, "Confirmed NodeAway")
	watchUpgrade(t, w, "Confirmed")
	wantVersion(t, w, wantedVersion)
}

func TestLatecomersTakeTurns(t *testing.T) {
	w := siteToUpgrade(t, 1)
	w.Cut(0, 12*time.Minute)
	w.Cut(1, 12*time.Minute)
	run(t, w, 90*time.Second)
	declareUpgrade(t, w)
	watchUpgrade(t, w, "Unconfirmed Confirmation")
	declareUpgrade(t, w, v1.AnnotationUpgradeConfirm)
	watchUpgrade(t, w, "Confirmed NodeAway")
	for _, n := range w.nodes {
		n.program.restartTime = 20 * time.Second
	}
	watchUpgrade(t, w, "Confirmed")
	wantVersion(t, w, wantedVersion)
}

// Whatever fails meanwhile, all nodes end on the same version: the new one, unless it is bad or no longer wanted.
func TestUpgradeInChaos(t *testing.T) {
	lives(t, func(seed uint64) error {
		w, want := Random(seed), installedVersion
		u := upgradeOf(w)
		u.Spec.IgnoreHealth = true // some of the random services never work
		switch seed % 3 {
		case 0:
			want = wantedVersion
			u.Spec.ConfirmAfter = meta.Duration(20 * time.Second)
		case 1:
			w.nodes[len(w.nodes)/2].program.Releases[wantedVersion] = upgradetest.Release{FailsAfter: 15 * time.Second}
		}
		if err := w.User(store.CreateOp(u)); err != nil {
			return err
		}
		if err := w.Chaos(time.Minute); err != nil {
			return err
		}
		if seed%3 == 2 {
			if err := w.User(store.DeleteOp(upgradeOf(w))); err != nil {
				return err
			}
		}
		if err := w.Run(15 * time.Minute); err != nil {
			return err
		}
		return allRun(w, want)
	})
}
