//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
)

// TestDatabaseMoves moves PostgreSQL to another node and back while rows are written. Every acknowledged row survives, even if warren is
// killed on the sending node.
func TestDatabaseMoves(t *testing.T) {
	t.Parallel()
	root, c := postgres.UnpackImage(t), harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	for _, x := range []*harness.Node{a, b} {
		x.AwaitCtl("image", "import", postgres.Image)
	}
	startDatabase(m, "a")
	writers := postgres.StartWriters(t, m.Host, root)
	goOn := func(when string) {
		t.Helper()
		was := writers.Acknowledged()
		c.Await("rows are written "+when, func() bool { return writers.Acknowledged() >= was+2000 })
	}
	goOn("on a")

	m.Try("volume", "move", "notes-db", "--to", "b", "--timeout", "80s").Must()
	goOn("on b")

	m.Ctl("volume", "move", "notes-db", "--to", "a", "--no-wait")
	volume := func() v1.VolumeStatus {
		if all := harness.Items[v1.Volume](m, "volumes"); len(all) == 1 {
			return all[0].Status
		}
		return v1.VolumeStatus{}
	}
	c.Await("data is on its way to a", func() bool { return volume().Move.Pass > 0 })
	b.KillWarren()
	if s := volume(); s.Node != "b" {
		t.Errorf("the data was on %s before warren was killed on b", s.Node)
	}
	goOn("while warren is away on b")
	b.Start("run")
	c.Await("the data is on a", func() bool { return volume().Node == "a" })
	goOn("on a again")
	writers.Stop()

	task := m.AwaitTasks(1, "a")[0].Metadata.Name
	writers.CheckRows(t, func(query string) string { return strings.TrimSpace(m.Ctl("exec", task, "psql", "-At", "-c", query)) })
}

// startDatabase starts the example's database for clients on all nodes.
func startDatabase(m *harness.Node, node string) {
	m.T.Helper()
	password := filepath.Join(m.T.TempDir(), "password")
	if err := os.WriteFile(password, []byte(postgres.Password), 0o600); err != nil {
		m.T.Fatal(err)
	}
	m.Ctl("create", "secret", "notes-db", "--from-file", "password="+password)
	text, err := os.ReadFile("../../manifests/examples/notes/notes.yaml")
	if err != nil {
		m.T.Fatal(err)
	}
	parts := strings.SplitN(string(text), "\n---\n", 3) // the volume, the database, and the rest
	m.Apply(strings.NewReplacer("size: 1Gi", "node: "+node, "{port: 5432}]", "{port: 5432, publish: Cluster}]").Replace(parts[0] + "\n---\n" + parts[1] + "\n"))
	m.AwaitTasks(1, node)
}
