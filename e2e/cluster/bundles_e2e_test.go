//go:build e2e

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/testbed"
)

// TestBundleForAllNodes checks that a bundle applied at one manager brings its images to all nodes, and by hand to one that was off.
func TestBundleForAllNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, a, b := c.machine("m"), c.machine("a"), c.machine("b")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	a.Join(m)
	b.Join(m)
	m.AwaitNodes(v1.NodeReady, "a", "b")
	at := m.makeBundles()
	if out, err := b.Warren("stop", "--tasks").CombinedOutput(); err != nil {
		t.Fatalf("stop: %v %s", err, out)
	}
	m.AwaitNodes(v1.NodeDown, "b")
	if _, errs, err := a.Try("bundle", "apply", at("site.bundle")); err == nil || !strings.Contains(errs, "is a worker") {
		t.Errorf("at a worker: %s", errs)
	}
	_, errs, err := m.Try("bundle", "apply", at("site.bundle"))
	if err != nil || !strings.Contains(errs, "node b has not received the images: it is Down") || strings.Contains(errs, "node a") {
		t.Fatalf("apply: %v, %s", err, errs)
	}
	c.Await("it runs on the others", func() bool { return len(tasksOn(m.readyTasks(), "m")) == 1 && len(tasksOn(m.readyTasks(), "a")) == 1 })
	b.Start("run")
	m.AwaitNodes(v1.NodeReady, "b")
	c.Await("b has the images", func() bool {
		_, _, err := m.Try("image", "import", at("site.bundle"), "--node", "b")
		return err == nil
	})
	m.awaitTasks(3, "m", "a", "b")
}

// makeBundles creates a key, makes the cluster trust it, and writes a bundle of a service with a task on each node. It returns the paths of
// the files.
func (m *machine) makeBundles() func(name string) string {
	t, dir := m.T, m.T.TempDir()
	t.Helper()
	at := func(name string) string { return filepath.Join(dir, name) }
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "anna", "-f", at("key")).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	public, err := os.ReadFile(at("key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	trust := "apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec: {verify: [\"" + strings.TrimSpace(string(public)) + "\"]}\n"
	if err := os.WriteFile(at("trust.yaml"), []byte(trust), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Await("all managers have said that they know bundles", func() bool { _, _, err := m.Try("apply", "-f", at("trust.yaml")); return err == nil })
	manifest := "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: 'warren.io/hello:1', mode: Global}\n"
	if err := os.WriteFile(at("web.yaml"), []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("bundle", "create", "-f", at("web.yaml"), "--image", artifacts.HelloTar, "--key", at("key"), "-o", at("site.bundle"))
	return at
}

// TestBundleOfAnyManager applies a bundle at a manager that does not lead, and checks that it counts for all, even after the leader is
// gone.
func TestBundleOfAnyManager(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, a, b := c.machine("m"), c.machine("a"), c.machine("b")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	a.JoinAsManager(m)
	c.awaitQuorum(m, m, a)
	b.JoinAsManager(m)
	leader := c.awaitQuorum(m, m, a, b)
	m.AwaitNodes(v1.NodeReady, "a", "b")
	others := slices.DeleteFunc([]*machine{m, a, b}, func(x *machine) bool { return x == leader })
	at := m.makeBundles()
	if _, errs, err := others[0].Try("bundle", "apply", at("site.bundle")); err != nil || strings.Contains(errs, "warning") {
		t.Fatalf("%v, %s", err, errs)
	}
	m.awaitTasks(3, "m", "a", "b")
	if err := leader.Kill(testbed.Warren); err != nil {
		t.Fatal(err)
	}
	c.Await("the others know the bundle", func() bool {
		_, errs, err := others[1].Try("bundle", "apply", at("site.bundle"))
		return err != nil && strings.Contains(errs, "; nothing changed")
	})
}
