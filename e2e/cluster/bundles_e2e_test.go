//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestBundleForAllNodes checks that a bundle applied at one manager brings its images to all nodes, and by hand to one that was off.
func TestBundleForAllNodes(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	at := makeBundles(m)
	b.Warren("stop", "--tasks").Must()
	m.AwaitNodes(v1.NodeDown, "b")
	if r := a.Try("bundle", "apply", at("site.bundle")); r.OK() || !strings.Contains(r.Stderr, "is a worker") {
		t.Errorf("at a worker: %s", r.Stderr)
	}
	r := m.Try("bundle", "apply", at("site.bundle"))
	if !r.OK() || !strings.Contains(r.Stderr, "node b has not received the images: it is Down") || strings.Contains(r.Stderr, "node a") {
		t.Fatalf("apply: %v, %s", r.Err, r.Stderr)
	}
	c.Await("it runs on the others", func() bool {
		return len(harness.TasksOn(m.ReadyTasks(), "m")) == 1 && len(harness.TasksOn(m.ReadyTasks(), "a")) == 1
	})
	b.Start("run")
	m.AwaitNodes(v1.NodeReady, "b")
	m.AwaitCtl("image", "import", at("site.bundle"), "--node", "b")
	m.AwaitTasks(3, "m", "a", "b")
}

// makeBundles creates a key, makes the cluster trust it, and writes a bundle of a service with a task on each node. It returns the paths of
// the files.
func makeBundles(m *harness.Node) func(name string) string {
	t, dir := m.T, m.T.TempDir()
	t.Helper()
	at := func(name string) string { return filepath.Join(dir, name) }
	harness.Local(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "anna", "-f", at("key")).Must()
	public, err := os.ReadFile(at("key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	trust := "apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec: {verify: [\"" + strings.TrimSpace(string(public)) + "\"]}\n"
	if err := os.WriteFile(at("trust.yaml"), []byte(trust), 0o600); err != nil {
		t.Fatal(err)
	}
	m.AwaitCtl("apply", "-f", at("trust.yaml"))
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
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster()
	a.JoinAs("manager", m)
	m.AwaitQuorum(m, a)
	b.JoinAs("manager", m)
	leader := m.AwaitQuorum(m, a, b)
	m.AwaitNodes(v1.NodeReady, "a", "b")
	others := slices.DeleteFunc([]*harness.Node{m, a, b}, func(x *harness.Node) bool { return x == leader })
	at := makeBundles(m)
	if r := others[0].Try("bundle", "apply", at("site.bundle")); !r.OK() || strings.Contains(r.Stderr, "warning") {
		t.Fatalf("%v, %s", r.Err, r.Stderr)
	}
	m.AwaitTasks(3, "m", "a", "b")
	leader.KillWarren()
	c.Await("the others know the bundle", func() bool {
		r := others[1].Try("bundle", "apply", at("site.bundle"))
		return !r.OK() && strings.Contains(r.Stderr, "; nothing changed")
	})
}
