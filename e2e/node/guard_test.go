//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testrelease"
)

func declareUpgrade(w *harness.Node, r testrelease.Release, spec string) {
	w.T.Helper()
	w.Ctl("image", "import", r.File)
	const manifest = "{apiVersion: warren.io/v1, kind: Upgrade, metadata: {name: warren}, spec: {version: %q, %s}}"
	w.Apply("---\n" + fmt.Sprintf(manifest, r.Version, spec))
}

func awaitUpgrade(w *harness.Node, r testrelease.Release, phase v1.UpgradePhase) (st v1.UpgradeStatus) {
	w.T.Helper()
	w.Await(r.Version+" is "+string(phase), func() bool {
		st = harness.First[v1.Upgrade](w, "upgrades").Status
		return st.Version == r.Version && st.Phase == phase
	})
	return st
}

// awaitProgram waits until the process that answers has a version, and its Node says so.
func awaitProgram(w *harness.Node, version, fallback string) {
	w.T.Helper()
	w.Await(fmt.Sprintf("the node runs %s with the fallback %q", version, fallback), func() bool {
		st := harness.First[v1.Node](w, "nodes").Status
		answers := strings.Contains(w.Get("/metrics").Body, `version="`+version+`"`)
		return answers && st.Version == version && st.FallbackVersion == fallback
	})
}

// TestGuard takes a locked manager through a good and a bad release, and kills and stops it on the way.
func TestGuard(t *testing.T) {
	t.Parallel()
	good, bad := testrelease.Get(t, testrelease.Good), testrelease.Get(t, testrelease.NoStart)
	flags := []string{"--release-keys", testrelease.KeysFile(t), "--listen", "7070"}
	w := startNode(t, flags...)
	w.Apply(service("web", image), "--wait")
	task := w.AwaitTask("web", "is ready", ready)
	installed := harness.First[v1.Node](w, "nodes").Status.Version
	warren := func(args ...string) harness.Result {
		return w.Warren(append(args, "--data-dir", w.DataDir, "--run-dir", w.RunDir)...)
	}
	stop := func() {
		if r := warren("stop"); r.Code != 0 {
			t.Fatalf("warren stop: %+v", r)
		}
		harness.Must(w.T, w.AwaitExit())
	}

	declareUpgrade(w, good, "probation: 1s")
	awaitUpgrade(w, good, v1.UpgradeUnconfirmed)
	if r := warren("run"); r.Code == 0 {
		t.Errorf("a second warren run beside the guard: %+v", r)
	}
	for _, end := range []func(){w.KillWarren, w.Terminate, stop} {
		end()
		w.StartAlone(flags...)
		awaitProgram(w, good.Version, installed)
		w.AwaitReady()
	}
	w.AwaitIdle()

	w.Ctl("cluster", "update", "--autolock")
	w.Ctl("node", "restart", harness.First[v1.Node](w, "nodes").Metadata.Name, "--force")
	awaitProgram(w, good.Version, installed)
	starts := strings.Count(w.Log(), "node is up")
	declareUpgrade(w, good, "probation: 1s, confirmAfter: 1s")
	awaitProgram(w, good.Version, "")
	if got := strings.Count(w.Log(), "node is up"); got != starts {
		t.Errorf("the confirmation took %d restarts, want none", got-starts)
	}
	contains(t, "the local client", w.Ctl("version"), "warrenctl  "+good.Version)
	contains(t, "--version", w.Warren("--version").Stderr, good.Version)

	declareUpgrade(w, bad, "probation: 1s")
	contains(t, "the failure", awaitUpgrade(w, bad, v1.UpgradeRolledBack).Failure.Message, "did not start")
	awaitProgram(w, good.Version, "")
	w.Ctl("token", "create", "--role", "worker") // which a locked manager cannot
	w.Await("only the confirmed program is left", func() bool {
		stored, _ := filepath.Glob(filepath.Join(w.DataDir, "programs/*/warren"))
		return len(stored) == 1
	})

	w.KillWarren()
	w.StartAlone("--release-keys", os.DevNull, "--listen", "7070")
	awaitProgram(w, good.Version, "")
	w.AwaitIdle()

	stop()
	if err := os.RemoveAll(filepath.Join(w.DataDir, "programs")); err != nil {
		t.Fatal(err)
	}
	w.StartAlone("--release-keys", os.DevNull, "--listen", "7070")
	awaitProgram(w, installed, "")
	checkAlive(w, task)
}

// TestGuardTellsOutageFromFault has a worker lose its manager twice: by a cut cable, and by a bad release.
func TestGuardTellsOutageFromFault(t *testing.T) {
	t.Parallel()
	good, bad := testrelease.Get(t, testrelease.Good), testrelease.Get(t, testrelease.NoCluster)
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	w.Flags = []string{"--release-keys", testrelease.KeysFile(t)}
	m.StartManager(w.Flags...)
	m.AwaitReady()
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")
	awaitState := func(state v1.UpgradeState) {
		w.Await("the worker says "+string(state), func() bool {
			return harness.First[v1.Node](w, "nodes").Status.Upgrade.State == state
		})
	}

	declareUpgrade(m, good, "probation: 10s")
	w.AwaitLog("node is up", good.Version)
	if err := w.Cut(); err != nil {
		t.Fatal(err)
	}
	w.AwaitLog("going back", good.Version)
	awaitState(v1.UpgradeReverted)
	if err := w.Heal(); err != nil {
		t.Fatal(err)
	}
	awaitState(v1.UpgradePassed)
	awaitUpgrade(m, good, v1.UpgradeUnconfirmed)

	declareUpgrade(m, bad, "probation: 10s")
	w.AwaitLog("node is up", bad.Version)
	w.AwaitLog("going back", bad.Version)
	contains(t, "the failure", awaitUpgrade(m, bad, v1.UpgradeRolledBack).Failure.Message, "could not reach the cluster")
}
