//go:build e2e

package cluster

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const unfitService = `
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  replicas: 2
  ports: [{port: 80, targetPort: 8080, publish: Cluster, hostPort: 8088}]
`

// withoutPrivileges makes a node run as root does in an ordinary container.
func withoutPrivileges(n *harness.Node) {
	script := "#!/bin/sh\nexec setpriv --bounding-set -sys_admin,-net_admin " + n.Binary("warren") + ` "$@"` + "\n"
	ctl := n.Binary("warrenctl")
	n.BinDir = n.T.TempDir()
	if err := os.WriteFile(n.Binary("warren"), []byte(script), 0o700); err != nil {
		n.T.Fatal(err)
	}
	if err := os.Symlink(ctl, n.Binary("warrenctl")); err != nil {
		n.T.Fatal(err)
	}
}

func onOverlayfs(n *harness.Node) {
	options := []string{}
	for _, role := range []string{"lowerdir", "upperdir", "workdir"} {
		dir := filepath.Join(filepath.Dir(n.DataDir), role)
		if err := os.Mkdir(dir, 0o700); err != nil {
			n.T.Fatal(err)
		}
		options = append(options, role+"="+dir)
	}
	if err := unix.Mount("overlay", n.DataDir, "overlay", 0, strings.Join(options, ",")); err != nil {
		n.T.Fatal(err)
	}
}

func mustSay(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q:\n%s", what, part, text)
		}
	}
}

// TestUnfitNodes lets workers that cannot run tasks join a cluster in which tasks wait for a node.
func TestUnfitNodes(t *testing.T) {
	c := harness.New(t)
	m, boxed, layered := c.Add("m"), c.Add("boxed"), c.Add("layered")
	m.StartCluster()
	m.ImportImage(m)
	m.Ctl("node", "cordon", "m")
	m.Apply(unfitService)

	withoutPrivileges(boxed)
	onOverlayfs(layered)
	boxed.Join(m)
	layered.Join(m)
	m.AwaitNodes(v1.NodeReady, "boxed", "layered")
	causes := map[*harness.Node]string{boxed: "tasks need network namespaces", layered: "is on overlayfs"}
	for n, cause := range causes {
		mustSay(t, "get", m.Ctl("get", "node/"+n.Name), "Ready,Unfit")
		mustSay(t, "describe", m.Ctl("describe", "node/"+n.Name), cause)
		mustSay(t, "why of the node", m.Ctl("why", "node/"+n.Name), "gets no tasks", cause)
		mustSay(t, "the log", n.Log(), "this machine cannot run tasks", cause)
		ready := n.Get("/readyz").Body
		mustSay(t, "/readyz", ready, cause)
	}
	m.Await("the scheduler has seen both", func() bool {
		return strings.Contains(m.Ctl("get", "task/web-1-1", "-o", "yaml"), "2 nodes cannot run tasks")
	})
	mustSay(t, "why of the service", m.Ctl("why", "service/web"), "node boxed cannot run tasks: "+causes[boxed])

	m.Ctl("node", "uncordon", "m")
	m.Apply(unfitService, "--wait")
	for _, task := range harness.Items[v1.Task](m, "tasks") {
		if name := task.Metadata.Name; task.Spec.Node != "m" || name != "web-1-1" && name != "web-2-2" {
			t.Errorf("task %s is on node %s, want only the first tasks, on m", name, task.Spec.Node)
		}
	}

	boxed.KillWarren()
	boxed.BinDir = ""
	boxed.Start("run")
	m.Await("the node is fit", func() bool { return !strings.Contains(m.Ctl("get", "node/boxed"), "Unfit") })
	m.Apply("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: late}\nspec: {image: 'warren.io/hello:1', placement: {constraints: [node.name == boxed]}}", "--wait")
}

// TestHeldPort checks the health of a service while another program has its port, and afterwards.
func TestHeldPort(t *testing.T) {
	m := harness.New(t).Add("m")
	var other net.Listener
	if err := m.Do(func() (err error) { other, err = net.Listen("tcp", ":8088"); return err }); err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	m.StartCluster()
	m.ImportImage(m)
	r := m.Feed(unfitService, "apply", "-f", "-", "--wait")
	if r.OK() {
		t.Fatalf("the wait has succeeded although clients reach another program:\n%s", r.Stderr)
	}
	mustSay(t, "the failure", r.Stderr, "service/web runs, but on node m another program")
	why := func() string { return m.Ctl("why", "service/web") }
	name, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		t.Fatal(err)
	}
	mustSay(t, "why", why(), "service/web is running, but on node m another program ("+strings.TrimSpace(string(name))+")")

	other.Close()
	m.Apply(unfitService, "--wait") // while the node still reports the port
	mustSay(t, "why", why(), "service/web is healthy")
	conn, err := m.Dial(t.Context(), "tcp", "127.0.0.1:8088")
	if err != nil {
		t.Fatalf("the service is healthy, but: %v", err)
	}
	conn.Close()
}
