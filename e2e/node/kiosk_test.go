//go:build e2e

package node

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// newKiosk starts a node that follows a directory with two services, and has a third that was applied by hand.
func newKiosk(t *testing.T) (w *harness.Node, dir string) {
	t.Helper()
	w = harness.New(t).Add("a")
	dir = filepath.Join(t.TempDir(), "boot")
	write(t, filepath.Join(dir, "a.yaml"), service("alpha", image))
	write(t, filepath.Join(dir, "b.yaml"), service("beta", image))
	w.StartAlone("--manifests", dir)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("byhand", image), "--wait")
	w.Await("what the directory says runs", func() bool { return runsExactly(w, "alpha", "beta", "byhand") })
	return w, dir
}

// runsExactly reports whether exactly these services exist and all have a ready task.
func runsExactly(w *harness.Node, names ...string) bool {
	if len(harness.Items[json.RawMessage](w, "services")) != len(names) {
		return false
	}
	for _, name := range names {
		if all := w.Tasks(name); len(all) != 1 || !ready(all[0]) {
			return false
		}
	}
	return true
}

func awaitManifestsOK(w *harness.Node) {
	w.T.Helper()
	w.Await("the manifests are good, and all else", func() bool { ok, _ := w.Check("manifests"); return ok && w.Get("/readyz").Code == 200 })
}

// awaitManifestsCheck waits until the message of the manifests' check contains all words.
func awaitManifestsCheck(w *harness.Node, words ...string) {
	w.T.Helper()
	w.Await("refused for "+strings.Join(words, ", "), func() bool {
		ok, message := w.Check("manifests")
		for _, word := range words {
			ok = ok || !strings.Contains(message, word)
		}
		return !ok && w.Get("/readyz").Code == 503
	})
	w.Await("the event", func() bool {
		e := w.Events("Cluster/warren", "ManifestsRefused")
		return len(e) == 1 && strings.Contains(e[0].Status.Message, words[0])
	})
}

func TestKioskFollows(t *testing.T) {
	t.Parallel()
	w, dir := newKiosk(t)
	awaitManifestsOK(w)
	kept := w.AwaitTask("alpha", "runs", ready)
	write(t, filepath.Join(dir, "b.yaml"), service("beta", image+"env: {A: b}"))
	write(t, filepath.Join(dir, "c.json"), `{"apiVersion": "warren.io/v1", "kind": "Service", "metadata": {"name": "gamma"}, "spec": {"image": "warren.io/hello:1"}}`+"\n")
	w.Await("the change runs", func() bool {
		return runsExactly(w, "alpha", "beta", "gamma", "byhand") && len(w.Tasks("beta")[0].Spec.Env) == 1
	})
	if err := os.Remove(filepath.Join(dir, "c.json")); err != nil {
		t.Fatal(err)
	}
	w.Await("what was removed is pruned", func() bool { return runsExactly(w, "alpha", "beta", "byhand") })
	checkAlive(w, kept)

	// The next start finds what changed meanwhile, and does nothing else.
	w.Terminate()
	if err := os.Remove(filepath.Join(dir, "b.yaml")); err != nil {
		t.Fatal(err)
	}
	w.StartAlone("--manifests", dir)
	w.Await("beta is pruned after the start", func() bool { return w.Get("/readyz").Code == 200 && runsExactly(w, "alpha", "byhand") })
	checkAlive(w, kept)
}

// TestKioskPruneKeepsData checks that a missing file does not destroy the data of a volume, even with retain: Delete.
func TestKioskPruneKeepsData(t *testing.T) {
	t.Parallel()
	w, dir := newKiosk(t)
	file := filepath.Join(dir, "db.yaml")
	write(t, file, "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {retain: Delete}\n---\n"+service("db", keepsRows))
	w.Await("the database runs", func() bool { return runsExactly(w, "alpha", "beta", "byhand", "db") })
	w.Await("its volume has data", func() bool { return harness.First[v1.Volume](w, "volumes").Status.Made })
	v := harness.First[v1.Volume](w, "volumes")
	write(t, filepath.Join(v.Status.Path, "note"), "acknowledged")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	w.Await("the volume is pruned", func() bool { return len(harness.Items[json.RawMessage](w, "volumes")) == 0 })
	v.Spec.Retain = v1.RetainKeep
	if text, err := os.ReadFile(filepath.Join(v1.RetainedPath(&v), "data", "note")); err != nil || string(text) != "acknowledged" {
		t.Errorf("the kept data has %q, %v", text, err)
	}
}

// TestKioskBootsWithoutDirectory checks that the last good state runs even if the directory is gone at the start.
func TestKioskBootsWithoutDirectory(t *testing.T) {
	t.Parallel()
	w, dir := newKiosk(t)
	kept := w.AwaitTask("alpha", "runs", ready)
	w.Terminate()
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	w.StartAlone("--manifests", dir)
	awaitManifestsCheck(w, dir+": no such file or directory")
	if !runsExactly(w, "alpha", "beta", "byhand") {
		t.Errorf("services or tasks are gone:\n%s", w.Ctl("get", "all"))
	}
	checkAlive(w, kept)
	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	awaitManifestsOK(w)
	checkAlive(w, kept)
}
