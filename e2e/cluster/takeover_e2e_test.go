//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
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

func (m *machine) joinInRole(role string, at *machine) {
	m.T.Helper()
	token := strings.TrimSpace(at.Ctl("token", "create", "--role", role))
	m.Start("join", at.APIAddress(), "--token", token, "--node-name", m.Name, "--listen", "0.0.0.0:7070")
}

// awaitLine waits until a command prints a line that begins with a pattern.
func (m *machine) awaitLine(pattern string, args ...string) {
	m.T.Helper()
	line := regexp.MustCompile("(?m)^" + pattern)
	m.Await(fmt.Sprintf("%s at %s shows %q", args, m.Name, pattern), func() bool {
		out, _, _ := m.Try(args...)
		return line.MatchString(out)
	})
}

// awaitStandbyOf waits until the machine follows another one without a vote.
func (m *machine) awaitStandbyOf(leader *machine) {
	m.T.Helper()
	leader.awaitLine(m.Name+` +standby +yes`, "cluster", "status")
	m.awaitLine(m.Name+` +Ready +standby`, "get", "nodes")
}

// callRows sends a request to the database once it runs on this machine, and returns the body of the answer.
func (m *machine) callRows(method string) (body string) {
	m.T.Helper()
	m.Await("the database answers on "+m.Name, func() bool {
		tasks := tasksOn(m.readyTasks(), m.Name)
		i := slices.IndexFunc(tasks, func(t v1.Task) bool { return t.Spec.Service == "db" })
		if i < 0 {
			return false
		}
		s := m.dial()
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
func (m *machine) addCopiedRow() string {
	m.T.Helper()
	m.callRows("POST")
	written := time.Now()
	m.Await("the standby has the row", func() bool {
		return slices.ContainsFunc(harness.Items[v1.Volume](m, "volumes"), func(v v1.Volume) bool {
			copied, ok := v.Status.Standby.CopyTime(time.Now())
			return ok && copied.After(written)
		})
	})
	return m.callRows("GET")
}

func TestWitnessOnlyVotes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	a, b, w := c.machine("a"), c.machine("b"), c.machine("w")
	a.StartManager()
	a.ImportImage(a)
	a.Apply(everyNodeService)
	b.JoinAsManager(a)
	w.joinInRole("witness", a)
	c.awaitQuorum(a, a, b, w)
	a.Ctl("node", "uncordon", "w")
	a.Apply("{apiVersion: warren.io/v1, kind: Node, metadata: {name: w, labels: {size: small}}}")
	a.awaitLine(`w +Ready +witness`, "get", "nodes")
	a.awaitLine(`w +witness +yes`, "cluster", "status")
	a.awaitTasks(2, "a", "b")
	if images := a.Ctl("get", "node/w", "-o", "json"); strings.Contains(images, "hello") {
		t.Errorf("the witness has fetched the image:\n%s", images)
	}

	leader := c.awaitQuorum(a, a, b, w)
	a.Ctl("node", "promote", "w")
	a.Ctl("node", "promote", leader.Name, "--role", "witness")
	a.awaitLine(leader.Name+` +witness +yes`, "cluster", "status")
	a.awaitTasks(2, slices.DeleteFunc([]string{"a", "b", "w"}, func(name string) bool { return name == leader.Name })...)
}

// Two plain managers lose their majority with either. Afterwards they are a leader and its standby.
func TestTakeoverOfTwoManagers(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	a, b := c.machine("a"), c.machine("b")
	a.StartManager()
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAsManager(a)
	c.awaitQuorum(b, a, b)
	b.AwaitNodes(v1.NodeReady, "a", "b")
	c.killWarren(a)
	b.Ctl("cluster", "takeover", "--yes")
	a.Start("run")
	a.awaitStandbyOf(b)

	if _, errs, err := b.Try("node", "promote", "b", "--role", "standby"); err == nil {
		t.Fatalf("the only voter may become a standby: %s", errs)
	}
	b.Ctl("node", "promote", "a")
	c.awaitQuorum(b, a, b)
	if _, errs, err := b.Try("node", "promote", "a", "b", "--role", "standby"); err == nil {
		t.Fatalf("all voters may become standbys: %s", errs)
	}
	a.Ctl("node", "promote", "b", "--role", "standby")
	b.awaitStandbyOf(a)

	// A leader that has lost its store must not cost the standby its own.
	c.killWarren(a)
	if err := os.RemoveAll(filepath.Join(a.DataDir, "etcd")); err != nil {
		t.Fatal(err)
	}
	a.Start("run")
	a.Await("a recommends a takeover", func() bool { return strings.Contains(a.Log(), "waits for its standby") })
	b.Ctl("cluster", "takeover", "--yes")
	a.awaitStandbyOf(b)
}

func TestTakeoverAndBack(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	a, b, w := c.machine("a"), c.machine("b"), c.machine("w")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a.StartManager()
	a.ImportImage(a)
	w.Join(a)
	b.joinInRole("standby", a)
	b.awaitStandbyOf(a)
	laptop := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "shop"}
	takeover := slices.Concat(laptop, []string{"cluster", "takeover"})
	token := strings.TrimSpace(a.Ctl("token", "create", "--role", "admin", "--user", "anna"))
	w.Ctl(append(laptop, "login", a.APIAddress(), "--token", token)...)
	a.Apply(everyNodeService + "---\n" + databaseWithStandby)
	before := a.awaitTasks(4, "a", "b", "w")
	rows := a.addCopiedRow()
	if _, errs, _ := b.Try("cluster", "takeover", "--yes"); !strings.Contains(errs, "nothing to take over") {
		t.Fatalf("takeover beside a working leader: %s", errs)
	}

	check(a.Reboot())
	if _, errs, err := w.Try(takeover...); err == nil || !strings.Contains(errs, "volume db continues on b") {
		t.Fatalf("takeover without a confirmation: %v %s", err, errs)
	}
	began := time.Now()
	w.Ctl(append(takeover, "--yes")...)
	if got := b.callRows("GET"); got != rows {
		t.Errorf("rows on b = %q, want %q", got, rows)
	}
	t.Logf("the database answers %s after the command began", time.Since(began))
	b.AwaitNodes(v1.NodeReady, "b", "w")
	c.checkUntouched("takeover", slices.Concat(tasksOn(before, "b"), tasksOn(before, "w")), b.readyTasks())

	logged := len(a.Log())
	a.Start("run")
	a.awaitStandbyOf(b)
	if early, _, _ := strings.Cut(a.Log()[logged:], "restarting this process"); strings.Contains(early, "node is up") {
		t.Errorf("a has run with its old store:\n%s", early)
	}
	if kept, _ := filepath.Glob(filepath.Join(a.DataDir, "etcd.before-*")); len(kept) != 1 {
		t.Errorf("old stores on a = %v, want one", kept)
	}
	b.awaitLine(`.*db-diverged-`, "volume", "kept")
	rows = b.addCopiedRow()

	check(b.Cut())
	b.Ctl("label", "node/b", "alone=yes") // it needs no standby
	w.Ctl(append(takeover, "--yes")...)
	if got := a.callRows("GET"); got != rows {
		t.Errorf("rows on a = %q, want %q", got, rows)
	}
	check(b.Heal())
	b.awaitStandbyOf(a)
	if !strings.Contains(b.Log(), "may have taken over; stopping its tasks") {
		t.Error("b has let its writer run until it had the new store")
	}
	a.awaitTasks(4, "a", "b", "w")
}
