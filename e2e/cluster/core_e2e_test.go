//go:build e2e

package cluster

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const coreServices = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: login}
spec: {stringData: {password: s3cr3t}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  replicas: 4
  ports: [{port: 80, targetPort: 8080}]
  env: [{name: PASSWORD, secret: login, key: password}, {name: VERSION, value: first}]
---
apiVersion: warren.io/v1
kind: Volume
metadata: {name: rows}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: rows}
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  user: "0"
  env: {VERSION: first}
  mounts: [{volume: rows, path: /data}]
  placement: {constraints: [node.name == w]}
`

// buildCore returns a BinDir with a node that links no add-on, and the whole warrenctl.
func buildCore(t *testing.T, c *harness.Cluster) string {
	t.Helper()
	dir := filepath.Join(filepath.Dir(c.Binary("warren")), "core")
	const build = `cd ../.. && . hack/env && go build -ldflags='-s -w' -o "$0/warren" ./e2e/corenode && go list -deps ./e2e/corenode`
	for linked := range strings.FieldsSeq(harness.Local(t, "bash", "-c", build, dir).Must().Out) {
		if strings.Contains(linked, "/addons") {
			t.Errorf("the core links %s", linked)
		}
	}
	harness.Must(t, os.Symlink(c.Binary("warren"), filepath.Join(dir, "warrenctl")))
	return dir
}

// TestCoreAlone shows that the core needs no add-on for what the README promises first.
func TestCoreAlone(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	managers, w, dir := []*harness.Node{c.Add("a"), c.Add("b"), c.Add("c")}, c.Add("w"), buildCore(t, c)
	all := append(slices.Clone(managers), w)
	for _, n := range all {
		n.BinDir = dir
	}
	m := managers[0]
	m.StartCluster(w)
	for _, n := range managers[1:] {
		n.JoinAs("manager", m, "--listen", n.APIAddress())
	}
	m.AwaitQuorum(managers...)
	m.AwaitNodes(v1.NodeReady, "a", "b", "c", "w")
	m.ImportImage(m)

	m.Apply(coreServices, "--wait")
	env := "http://" + harness.Item[v1.VIP](m, "vips", "web").Spec.Address + "/env"
	visit := func() string { return w.Visit(env).Body }
	w.AwaitText("PASSWORD=s3cr3t", visit)
	rowsAt := func() string { return m.CurrentTasks("rows")[0].Status.Address }
	w.Await("a row is stored", func() bool { return requestRows(w, http.MethodPost, rowsAt()) == "1" })

	first := m.CurrentTasks("rows")[0].Metadata.Name
	m.Apply(strings.ReplaceAll(coreServices, "first", "second"), "--wait")
	w.AwaitText("VERSION=second", visit)
	w.Await("the next task has the row", func() bool {
		return m.CurrentTasks("rows")[0].Metadata.Name != first && requestRows(w, http.MethodGet, rowsAt()) == "1"
	})

	setLiveness(m, "1s", "3s", "6s")
	lost := m.AwaitQuorum(managers...)
	left := slices.DeleteFunc(slices.Clone(managers), func(n *harness.Node) bool { return n == lost })
	if len(harness.TasksOn(m.CurrentTasks("web"), lost.Name)) == 0 {
		t.Fatalf("the leader %s has no task to lose", lost.Name)
	}
	lost.CutPower()
	left[0].Await("the tasks of the leader run elsewhere", func() bool {
		ready := harness.TasksOf(left[0].ReadyTasks(), "web")
		return len(ready) == 4 && len(harness.TasksOn(ready, lost.Name)) == 0
	})
	w.AwaitText("VERSION=second", visit)
}
