//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/memstore"
)

// countTasks returns the number of tasks that really run on the machine.
func countTasks(m *harness.Node) int {
	m.T.Helper()
	ps, err := m.Processes()
	if err != nil {
		m.T.Fatal(err)
	}
	count := 0
	for _, p := range ps {
		if p.Kind == testbed.Task && p.Task != "" {
			count++
		}
	}
	return count
}

// TestNameOfARemovedWorker removes a worker, which stops its tasks. While it still runs with its certificate, another machine takes its
// name and is not disturbed.
func TestNameOfARemovedWorker(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2", 1))
	m.AwaitTasks(2, "m", "a")
	m.Ctl("node", "rm", "a", "--force")
	c.Await("the removed worker hears that it is not wanted", func() bool { return a.HasLogged("was removed from this cluster") })
	c.Await("the removed worker stops what it ran", func() bool { return countTasks(a) == 0 })
	c.Await("the manager says so", func() bool { return m.HasLogged("node removed or joined again") })
	m.AwaitTasks(2, "m")
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	b.Start("join", m.APIAddress(), "--token", token, "--node-name", "a")
	m.AwaitNodes(v1.NodeReady, "a")
	m.AwaitCtl("image", "import", artifacts.HelloTar, "--node", "a")
	m.Ctl("scale", "service/web", "--replicas", "4")
	before := m.AwaitTasks(4, "m", "a")
	if n := len(harness.TasksOn(before, "a")); n != countTasks(b) || countTasks(a) != 0 {
		t.Errorf("%d tasks are on node a; the new machine runs %d, the old one %d", n, countTasks(b), countTasks(a))
	}
	a.KillWarren() // it starts again with its valid certificate
	if err := os.Truncate(a.LogFile, 0); err != nil {
		t.Fatal(err)
	}
	a.Start("run")
	c.Await("the old machine is told again", func() bool { return a.HasLogged("was removed from this cluster") })
	c.CheckUntouched("the old machine is back", before, m.AwaitTasks(4, "m", "a"))
}

// TestSwitchedOffForLong checks that a worker returns with an expired certificate, renews it by itself and continues.
func TestSwitchedOffForLong(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	bePatient(m)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2", 1))
	before := m.AwaitTasks(2, "m", "a")
	a.KillWarren()
	expireCertificate(m, a)
	a.Start("run")
	c.Await("the worker renews its certificate", func() bool { return a.HasLogged("certificate renewed") })
	m.AwaitNodes(v1.NodeReady, "a")
	m.AwaitCtl("image", "list", "--node", "a")
	c.CheckUntouched("the worker was off until its certificate had run out", before, m.AwaitTasks(2, "m", "a"))
}

// expireCertificate gives a worker the certificate that it would have after 90 days off.
func expireCertificate(m, a *harness.Node) {
	t := m.T
	t.Helper()
	node, err := pki.OpenNode(filepath.Join(a.DataDir, "keys"))
	if err != nil {
		t.Fatal(err)
	}
	var known meta.Object
	for _, n := range harness.Items[v1.Node](m, "nodes") {
		if n.Metadata.Name == a.Name {
			known = &n
		}
	}
	past := func() time.Time { return time.Now().Add(-90*24*time.Hour - time.Hour) }
	desk, err := pki.OpenIssuer(filepath.Join(m.DataDir, "keys"), memstore.New(known), past)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := node.CSR()
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := desk.Renew(t.Context(), a.Name, csr)
	if err == nil {
		err = node.SetCertificate(cert)
	}
	if err != nil || !node.Expired() {
		t.Fatal("no certificate that has run out: ", err)
	}
}
