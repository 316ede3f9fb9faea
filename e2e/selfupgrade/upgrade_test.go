//go:build e2e

package selfupgrade

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testrelease"
)

func TestUpgradeAndRollbackUnderLoad(t *testing.T) {
	t.Parallel()
	testUpgradeAndRollback(t, newSite(t, "m1", "m2", "m3", "w1"))
}

// TestUpgradeFromLastRelease has the real program of the last release lead, guard and follow an upgrade to this source.
func TestUpgradeFromLastRelease(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, harness.LastRelease(t), "m1", "m2", "m3", "w1")
	if got := meta.ReleaseOf(s.old); got != meta.LastRelease {
		t.Fatalf("the nodes run release %s, want %s", got, meta.LastRelease)
	}
	testUpgradeAndRollback(t, s)

	// A backup fails if anything is stored that the release cannot read.
	passphrase := s.write("passphrase", "correct horse battery")
	s.m.Ctl("backup", "create", "-o", filepath.Join(s.dir, "site.backup"), "--passphrase-file", passphrase)
}

func testUpgradeAndRollback(t *testing.T, s *site) {
	good := testrelease.Get(t, testrelease.Good)
	check := s.serveCustomers()

	out := s.upgrade(0, good.File, "--probation", "1s",
		"--server", s.m.APIAddress(), "--keys", filepath.Join(s.m.DataDir, "keys"))
	if want := fmt.Sprintf("is Unconfirmed: %d nodes on %s", len(s.Nodes), good.Version); !strings.Contains(out, want) {
		t.Errorf("the output lacks %q", want)
	}
	s.awaitVersion(good.Version, s.old)
	s.m.AwaitIdle()
	out = s.upgrade(0, "--rollback")
	if want := fmt.Sprintf("is RolledBack: %d nodes on %s", len(s.Nodes), s.old); !strings.Contains(out, want) {
		t.Errorf("the output lacks %q", want)
	}
	s.awaitVersion(s.old, "")
	check()
	if posts := s.posted(); posts != "" {
		t.Errorf("planned restarts have raised alarms:\n%s", posts)
	}
}

// TestBadReleases has programs that start, and whose fault only the guard or the managers can see.
func TestBadReleases(t *testing.T) {
	t.Parallel()
	s := newSite(t, "m1", "w1")
	check := s.serveCustomers()
	for _, kind := range []testrelease.Kind{testrelease.HangsLater, testrelease.NoCluster} {
		bad := testrelease.Get(t, kind)
		s.upgrade(3, bad.File)
		s.awaitPhase(bad.Version, v1.UpgradeRolledBack)
		s.awaitVersion(s.old, "")
		s.awaitPost(bad.Version + " has failed on node w1")
	}
	check()
}

func TestUntrustedReleases(t *testing.T) {
	t.Parallel()
	s := newSite(t, "m1", "w1")
	s.m.ImportImage(s.m) // so that it is ready for imports
	s.m.Apply(office)
	s.upgrade(1, testrelease.Get(t, testrelease.Unsigned).File)
	for _, kind := range []testrelease.Kind{testrelease.Unsigned, testrelease.Damaged, testrelease.OtherKey} {
		bad := testrelease.Get(t, kind)
		s.m.Ctl("image", "import", bad.File) // past the checks of warrenctl
		if out := s.upgrade(3, bad.Version); strings.Contains(out, " tries ") {
			t.Errorf("a node has tried %s", bad.Version)
		}
		s.awaitPost("cannot run " + bad.Version)
		for _, n := range harness.Items[v1.Node](s.m, "nodes") {
			if state := v1.UpgradeStateOf(&n); state != v1.UpgradeRefused || n.Status.Version != s.old {
				t.Errorf("%s: %s is %s on %s, want Refused", bad.Version, n.Metadata.Name, state, n.Status.Version)
			}
		}
	}
	for _, n := range s.Nodes {
		if strings.Contains(n.Log(), testrelease.Forbidden) {
			t.Errorf("%s has run a program that it cannot trust", n.Name)
		}
	}
}

func TestAbsentNodeFollows(t *testing.T) {
	t.Parallel()
	good, newer := testrelease.Get(t, testrelease.Good), testrelease.Get(t, testrelease.Newer)
	s := newSite(t, "m1", "w1")
	s.m.ImportImage(s.m)
	s.m.Apply(web, "--wait")
	away := s.Nodes[1]
	away.CutPower()
	s.m.AwaitNodes(v1.NodeDown, away.Name)

	s.upgrade(0, good.File, "--probation", "1s", "--window", "0 0 29 2 *", "--window-duration", "1s", "--no-wait")
	s.awaitWait(v1.UpgradeWaitWindow)
	s.upgrade(0, good.Version, "--window", "")
	s.upgrade(0, "--confirm")
	s.upgrade(1, "--rollback")
	want := fmt.Sprintf(`warren_upgrade_nodes{phase="Confirmed",upgraded="false",version=%q} 1`, good.Version)
	s.Await("the metrics count the absent node", func() bool {
		return strings.Contains(s.m.Get("/metrics").Body, want)
	})
	away.StartAgain()
	s.awaitVersion(good.Version, "")

	// The confirmed program guards the next one.
	s.upgrade(0, newer.File)
	s.awaitVersion(newer.Version, good.Version)
	s.upgrade(0, good.Version)
	s.awaitVersion(good.Version, "")
	s.upgrade(3, testrelease.Get(t, testrelease.Older).File)
	s.awaitVersion(good.Version, "")
}

func TestLockedManagers(t *testing.T) {
	t.Parallel()
	good := testrelease.Get(t, testrelease.Good)
	s := newSite(t, "m1") // no other manager can unlock it
	key := s.write("unlock.key", s.m.Ctl("cluster", "update", "--autolock"))
	isLocked := func() bool {
		return slices.ContainsFunc(harness.Items[v1.Node](s.m, "nodes"), func(n v1.Node) bool { return n.Status.Locked })
	}
	s.Await("the key has left the disk", func() bool {
		found, _ := filepath.Glob(filepath.Join(s.m.DataDir, "keys", "unlock.key"))
		return len(found) == 0
	})
	s.m.KillWarren()
	s.m.StartAgain()
	s.Await("the manager is locked", isLocked)
	s.m.ImportImage(s.m)
	s.upgrade(0, good.File, "--probation", "1s", "--no-wait")
	s.awaitWait(v1.UpgradeWaitUnhealthy)
	s.m.Ctl("cluster", "unlock", "--key-file", key)

	for i, step := range []struct {
		code int
		args []string
	}{
		{0, []string{good.Version}},
		{0, []string{"--rollback"}},
		{3, []string{testrelease.Get(t, testrelease.CrashesLater).File, "--probation", "2m"}},
		{0, []string{good.File, "--probation", "1s"}},
		{0, []string{"--confirm"}},
	} {
		s.upgrade(step.code, step.args...)
		s.m.Ctl("create", "secret", fmt.Sprint("needs-the-key-", i), "--from-literal", "a=b")
		s.m.ImportImage(s.m)
	}
}
