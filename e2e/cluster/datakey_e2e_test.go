//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const vaultManifest = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: db}
spec: {stringData: {password: c4nary-of-the-cluster}}
`

// TestDataKeyOfManagers checks that three managers read and write secrets during and after a key rotation: also one that was down
// meanwhile, and one that takes the lead after the leader died during it.
func TestDataKeyOfManagers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, d := c.Add("a"), c.Add("b"), c.Add("d")
	a.Start("run", "--node-name", "a", "--listen", "0.0.0.0:7070")
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAs("manager", a)
	d.JoinAs("manager", a)
	all := []*harness.Node{a, b, d}
	a.AwaitQuorum(all...)
	file := filepath.Join(t.TempDir(), "db.yaml")
	if err := os.WriteFile(file, []byte(vaultManifest), 0o600); err != nil {
		t.Fatal(err)
	}
	knows := func(m *harness.Node) {
		t.Helper()
		c.Await(m.Name+" knows the secret", func() bool {
			r := m.Try("diff", "-f", file)
			return r.OK() && r.Text() == ""
		})
	}
	b.AwaitCtl("apply", "-f", file)
	for _, m := range all {
		knows(m)
	}
	for round := range 2 {
		down := all[round%len(all)]
		leader := a.AwaitQuorum(all...)
		if round%2 == 0 { // which has not heard of it
			down.KillWarren()
			up := without(all, down)
			up[0].Ctl("cluster", "rotate-key")
			knows(up[0])
			knows(up[1])
		} else { // the leader dies with the request
			down = leader
			up := without(all, down)
			go func() { up[1].Try("cluster", "rotate-key") }()
			down.KillWarren()
			knows(up[0])
		}
		down.Start("run")
		a.AwaitQuorum(all...)
		for _, m := range all {
			knows(m)
		}
	}
	if got := d.Ctl("get", "secret/db", "-o", "jsonpath={.metadata.generation}"); strings.TrimSpace(got) != "1" {
		t.Errorf("sealed anew, the secret is of generation %s", got)
	}
}
