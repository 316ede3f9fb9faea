//go:build e2e

package cluster

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestVolumeMoves moves a database with its data to another node, also while warren is killed on either side, and cancels a move half-way.
func TestVolumeMoves(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	m.ImportImage(m)
	a.ImportImage(m)
	b.ImportImage(m)
	m.Apply(strings.Replace(rows, "metadata: {name: db}\n---", "metadata: {name: db}\nspec: {node: a}\n---", 1))
	on := func(at *harness.Node, want string) {
		t.Helper()
		c.Await("the database runs on "+at.Name+" with "+want+" rows", func() bool {
			all := m.ReadyTasks()
			return len(all) == 1 && all[0].Spec.Node == at.Name && requestRows(at, http.MethodGet, all[0].Status.Address) == want
		})
	}
	more := func(at *harness.Node, want string) {
		t.Helper()
		if got := requestRows(at, http.MethodPost, onlyTask(at).Status.Address); got != want {
			t.Errorf("row %s is %q", want, got)
		}
	}
	on(a, "0")
	more(a, "1")
	m.Ctl("volume", "snapshot", "db", "first")

	r := m.Try("volume", "move", "db", "--to", "b", "--timeout", "80s")
	if !r.OK() || !strings.Contains(r.Out, "volume/db is on node b") {
		t.Fatalf("%v", r)
	}
	if stays := "its snapshots stay on node a: "; !strings.Contains(r.Stderr, stays+"warrenctl volume snapshots db --node a") {
		t.Errorf("after a move: %q", r.Stderr)
	}
	awaitSnapshotsOn(m, "a")
	if there, here := m.Ctl("volume", "snapshots", "db", "--node", "a", "-o", "name"), m.Ctl("volume", "snapshots", "db", "-o", "name"); there != "db@first\n" || here != "" {
		t.Errorf("snapshots on a %q, where the data is %q", there, here)
	}
	m.Ctl("volume", "rm", "db@first", "--node", "a")
	if there := m.Ctl("volume", "snapshots", "db", "--node", "a", "-o", "name"); there != "" {
		t.Errorf("removed, and there is %q", there)
	}
	on(b, "1")
	more(b, "2")
	c.Await("nothing is left on a", func() bool {
		v := harness.Items[v1.Volume](m, "volumes")
		return len(v) == 1 && len(v[0].Status.Move.Leftovers) == 0
	})

	b.KillWarren()
	m.Ctl("volume", "move", "db", "--to", "m", "--no-wait") // a manager receives it
	c.Await("it says why it gets nothing yet", func() bool {
		v := harness.Items[v1.Volume](m, "volumes")
		return len(v) == 1 && strings.Contains(v[0].Status.Move.Message, "node b is not connected to m")
	})
	b.Start("run")
	on(m, "2")
	more(m, "3")

	m.Ctl("volume", "move", "db", "--to", "a", "--no-wait")
	a.KillWarren()
	a.Start("run")
	m.Ctl("volume", "move", "db", "--to", "m", "--no-wait") // it may have arrived by now, or be half-way
	on(m, "3")
	more(m, "4")
}

// TestMovedBeforeRecovery finds the data of a volume that has moved after the backup of the cluster, and the snapshots that it left behind.
func TestMovedBeforeRecovery(t *testing.T) {
	t.Parallel()
	c, dir := harness.New(t), t.TempDir()
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	file, phrase := filepath.Join(dir, "backup"), filepath.Join(dir, "passphrase")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	on := func(at *harness.Node, method, want string) {
		t.Helper()
		c.Await("the database runs on "+at.Name+" with "+want+" rows", func() bool {
			all := m.ReadyTasks()
			return len(all) == 1 && all[0].Spec.Node == at.Name && requestRows(at, method, all[0].Status.Address) == want
		})
	}
	says := func(want string, args ...string) {
		t.Helper()
		c.Await(args[0]+" says "+want, func() bool { return strings.Contains(m.Try(args...).Out, want) })
	}
	m.Ctl("create", "volume", "db")
	m.Ctl("volume", "move", "db", "--to", "m")
	m.Apply(rows)
	on(m, http.MethodPost, "1")
	m.Ctl("volume", "snapshot", "db", "first")
	v := harness.Items[v1.Volume](m, "volumes")[0]
	id := v1.DataID("db", v.Metadata.UID)
	says("has its data", "why", "volume/db")
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)
	m.Ctl("volume", "move", "db", "--to", "a")
	on(a, http.MethodPost, "2")
	c.Await("nothing is left on m", func() bool { return len(harness.Items[v1.Volume](m, "volumes")[0].Status.Move.Leftovers) == 0 })

	m.KillWarren()
	m.Warren("recover", "--from", file, "--passphrase-file", phrase, "--force").Must()
	m.Start("run")
	says("try: warrenctl volume adopt db "+id+" --node a", "why", "volume/db")
	m.AwaitNodes(v1.NodeReady, "m", "a")
	m.Ctl("volume", "adopt", "db", id)
	on(a, http.MethodGet, "2")

	m.Ctl("delete", "service/db", "volume/db", "--wait")
	m.Apply(rows)
	on(a, http.MethodGet, "2")
	says("db@first", "volume", "snapshots", "db", "--node", "m", "-o", "name")
	m.Ctl("volume", "rm", "--kept", id)
	if left := m.Ctl("volume", "snapshots", "db", "--node", "m", "-o", "name"); left != "" {
		t.Errorf("removed, and there is %q", left)
	}
}

// awaitSnapshotsOn waits until the list of the snapshots of db leads to those on a former node.
func awaitSnapshotsOn(m *harness.Node, node string) {
	m.T.Helper()
	m.Await("volume snapshots names node "+node, func() bool {
		return strings.Contains(m.Try("volume", "snapshots", "db").Stderr, "warrenctl volume snapshots db --node "+node)
	})
}

// TestMovesWithReleasedNode moves a volume to a node of the last release, and back.
func TestMovesWithReleasedNode(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, old := c.Add("m"), c.Add("a")
	old.BinDir = harness.LastRelease(t)
	m.StartCluster()
	old.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	m.ImportImage(m)
	old.ImportImage(m)
	for i, to := range []*harness.Node{m, old, m} {
		pinned := "metadata: {name: db}\nspec: {node: " + to.Name + "}\n---"
		m.Apply(strings.Replace(rows, "metadata: {name: db}\n---", pinned, 1))
		var address string
		c.Await("the database runs on "+to.Name+" with all rows", func() bool {
			all := m.ReadyTasks()
			if len(all) != 1 || all[0].Spec.Node != to.Name {
				return false
			}
			address = all[0].Status.Address
			return requestRows(to, http.MethodGet, address) == strconv.Itoa(i)
		})
		requestRows(to, http.MethodPost, address)
	}
}
