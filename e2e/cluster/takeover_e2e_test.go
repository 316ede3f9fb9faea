//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const everyNodeService = `apiVersion: warren.io/v1
kind: Service
metadata: {name: till}
spec: {image: "warren.io/hello:1", mode: Global}
`

const databaseWithStandby = `apiVersion: warren.io/v1
kind: Volume
metadata: {name: db}
spec: {node: a, standby: {every: 10s, node: b}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: db}
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  mounts: [{path: /data, volume: db}]
`

// awaitStandbyOf waits until the machine follows another one without a vote.
func awaitStandbyOf(m, leader *harness.Node) {
	m.T.Helper()
	leader.AwaitOutput("^"+m.Name+` +standby +yes`, "cluster", "status")
	m.AwaitOutput("^"+m.Name+` +Ready +standby`, "get", "nodes")
}

// callRows sends a request to the database once it runs on this machine, and returns the body of the answer.
func callRows(m *harness.Node, method string) (body string) {
	m.T.Helper()
	m.Await("the database answers on "+m.Name, func() bool {
		tasks := harness.TasksOn(m.ReadyTasks(), m.Name)
		i := slices.IndexFunc(tasks, func(t v1.Task) bool { return t.Spec.Service == "db" })
		if i < 0 {
			return false
		}
		s := m.Store()
		defer s.Close()
		conn, err := s.Host.DialTask(m.T.Context(), tasks[i].Metadata.Name, 8080)
		if err != nil {
			return false
		}
		defer conn.Close()
		_, _ = fmt.Fprintf(conn, "%s /rows HTTP/1.0\r\nContent-Length: 0\r\n\r\n", method)
		page, _ := io.ReadAll(conn)
		_, body, _ = strings.Cut(string(page), "\r\n\r\n")
		return body != ""
	})
	return body
}

// addCopiedRow adds a row, waits until the standby reports a copy with it, and returns the database's count.
func addCopiedRow(m *harness.Node) string {
	m.T.Helper()
	callRows(m, "POST")
	written := time.Now()
	m.Await("the standby has the row", func() bool {
		return slices.ContainsFunc(harness.Items[v1.Volume](m, "volumes"), func(v v1.Volume) bool {
			copied, ok := v.Status.Standby.CopyTime(time.Now())
			return ok && copied.After(written)
		})
	})
	return callRows(m, "GET")
}

func TestWitnessOnlyVotes(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, w := c.Add("a"), c.Add("b"), c.Add("w")
	a.StartManager()
	a.ImportImage(a)
	a.Apply(everyNodeService)
	b.JoinAs("manager", a)
	w.JoinAs("witness", a)
	a.AwaitQuorum(a, b, w)
	a.Ctl("node", "uncordon", "w")
	a.Apply("{apiVersion: warren.io/v1, kind: Node, metadata: {name: w, labels: {size: small}}}")
	a.AwaitOutput(`^w +Ready +witness`, "get", "nodes")
	a.AwaitOutput(`^w +witness +yes`, "cluster", "status")
	a.AwaitTasks(2, "a", "b")
	if images := a.Ctl("get", "node/w", "-o", "json"); strings.Contains(images, "hello") {
		t.Errorf("the witness has fetched the image:\n%s", images)
	}

	leader := a.AwaitQuorum(a, b, w)
	a.Ctl("node", "promote", "w")
	a.Ctl("node", "promote", leader.Name, "--role", "witness")
	a.AwaitOutput("^"+leader.Name+` +witness +yes`, "cluster", "status")
	a.AwaitTasks(2, slices.DeleteFunc([]string{"a", "b", "w"}, func(name string) bool { return name == leader.Name })...)
}

// Two plain managers lose their majority with either. Afterwards they are a leader and its standby.
func TestTakeoverOfTwoManagers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b := c.Add("a"), c.Add("b")
	a.StartCluster()
	b.JoinAs("manager", a)
	b.AwaitQuorum(a, b)
	b.AwaitNodes(v1.NodeReady, "a", "b")
	a.KillWarren()
	b.Ctl("cluster", "takeover", "--yes")
	a.Start("run")
	awaitStandbyOf(a, b)

	if r := b.Try("node", "promote", "b", "--role", "standby"); r.OK() {
		t.Fatalf("the only voter may become a standby: %s", r.Stderr)
	}
	b.Ctl("node", "promote", "a")
	b.AwaitQuorum(a, b)
	if r := b.Try("node", "promote", "a", "b", "--role", "standby"); r.OK() {
		t.Fatalf("all voters may become standbys: %s", r.Stderr)
	}
	a.Ctl("node", "promote", "b", "--role", "standby")
	awaitStandbyOf(b, a)

	// A leader that has lost its store must not cost the standby its own.
	a.KillWarren()
	if err := os.RemoveAll(filepath.Join(a.DataDir, "etcd")); err != nil {
		t.Fatal(err)
	}
	a.Start("run")
	a.Await("a recommends a takeover", func() bool { return strings.Contains(a.Log(), "waits for its standby") })
	b.Ctl("cluster", "takeover", "--yes")
	awaitStandbyOf(a, b)
}

func TestTakeoverAndBack(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, w := c.Add("a"), c.Add("b"), c.Add("w")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a.StartManager()
	a.ImportImage(a)
	w.Join(a)
	b.JoinAs("standby", a)
	awaitStandbyOf(b, a)
	laptop := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "shop"}
	takeover := slices.Concat(laptop, []string{"cluster", "takeover"})
	token := strings.TrimSpace(a.Ctl("token", "create", "--role", "admin", "--user", "anna"))
	w.Ctl(append(laptop, "login", a.APIAddress(), "--token", token)...)
	a.Apply(everyNodeService + "---\n" + databaseWithStandby)
	before := a.AwaitTasks(4, "a", "b", "w")
	rows := addCopiedRow(a)
	if errs := b.Try("cluster", "takeover", "--yes").Stderr; !strings.Contains(errs, "nothing to take over") {
		t.Fatalf("takeover beside a working leader: %s", errs)
	}

	a.CutPower()
	if r := w.Try(takeover...); r.OK() || !strings.Contains(r.Stderr, "volume db continues on b") {
		t.Fatalf("takeover without a confirmation: %v", r)
	}
	began := time.Now()
	w.Ctl(append(takeover, "--yes")...)
	if got := callRows(b, "GET"); got != rows {
		t.Errorf("rows on b = %q, want %q", got, rows)
	}
	t.Logf("the database answers %s after the command began", time.Since(began))
	b.AwaitNodes(v1.NodeReady, "b", "w")
	c.CheckUntouched("takeover", slices.Concat(harness.TasksOn(before, "b"), harness.TasksOn(before, "w")), b.ReadyTasks())

	logged := len(a.Log())
	a.Start("run")
	awaitStandbyOf(a, b)
	if early, _, _ := strings.Cut(a.Log()[logged:], "restarting this process"); strings.Contains(early, "node is up") {
		t.Errorf("a has run with its old store:\n%s", early)
	}
	if kept, _ := filepath.Glob(filepath.Join(a.DataDir, "etcd.before-*")); len(kept) != 1 {
		t.Errorf("old stores on a = %v, want one", kept)
	}
	b.AwaitOutput(`^.*db-diverged-`, "volume", "kept")
	rows = addCopiedRow(b)

	check(b.Cut())
	b.Ctl("label", "node/b", "alone=yes") // it needs no standby
	w.Ctl(append(takeover, "--yes")...)
	if got := callRows(a, "GET"); got != rows {
		t.Errorf("rows on a = %q, want %q", got, rows)
	}
	check(b.Heal())
	awaitStandbyOf(b, a)
	if !strings.Contains(b.Log(), "may have taken over; stopping its tasks") {
		t.Error("b has let its writer run until it had the new store")
	}
	a.AwaitTasks(4, "a", "b", "w")
}
