//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// guard is a service in the network of every node. With -unplug it takes the network down.
const guard = `apiVersion: warren.io/v1
kind: Service
metadata: {name: guard}
spec:
  image: warren.io/hello:1
  args: [ARGS]
  mode: Global
  hostNetwork: true
  privileged: true
  update: {parallelism: 10, order: StopFirst, minHealthyTime: 0s}
`

// TestTrial applies a change that cuts every node off. Each node undoes it, even one that was switched off meanwhile.
func TestTrial(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, m, w := c.Add("a"), c.Add("b"), c.Add("m"), c.Add("w")
	a.Start("run", "--node-name", "a", "--listen", "0.0.0.0:7070")
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAs("manager", a)
	m.JoinAs("manager", a)
	a.AwaitQuorum(a, b, m)
	w.Join(a)
	all := []string{"a", "b", "m", "w"}
	a.AwaitNodes(v1.NodeReady, all...)
	a.Apply("apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {allow: [Privileged, HostNetwork]}\n")
	for _, x := range c.Nodes {
		x.ImportImage(a)
	}
	a.Apply(strings.Replace(guard, "ARGS", "", 1))
	a.AwaitTasks(4, all...)

	file := filepath.Join(t.TempDir(), "cut.yaml")
	if err := os.WriteFile(file, []byte(strings.Replace(guard, "ARGS", "-unplug, eth0", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	a.Ctl("apply", "-f", file, "--confirm", "30s")
	c.Await("nobody leads", func() bool {
		return !slices.ContainsFunc(a.Managers(), func(s rpc.MemberStatus) bool { return s.Leader })
	})
	w.CutPower()
	w.Start("run")

	c.Await("the change is taken back", func() bool {
		trials := harness.Items[v1.Trial](a, "trials")
		return len(trials) == 1 && trials[0].Status.Phase == v1.TrialTakenBack
	})
	a.AwaitNodes(v1.NodeReady, all...)
	a.Await("no task is of the change", func() bool {
		return !slices.ContainsFunc(a.AwaitTasks(4, all...), func(t v1.Task) bool { return slices.Contains(t.Spec.Args, "-unplug") || t.Spec.Earlier != nil })
	})
}
