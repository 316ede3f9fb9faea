//go:build e2e

package cluster

import (
	"context"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// newRecovery returns a cluster of three managers, and the command that recovers m1 from its backup on another machine, x.
func newRecovery(t *testing.T) (c *harness.Cluster, x, m1, m2, m3 *harness.Node, recovery []string) {
	c = harness.New(t)
	m1, m2, m3, x = c.Add("m1"), c.Add("m2"), c.Add("m3"), c.Add("x")
	m1.Start("run", "--node-name", "m1", "--listen", "0.0.0.0:7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	return c, x, m1, m2, m3, backUpForRecovery(m1)
}

// backUpForRecovery makes a backup file, and returns the command that recovers from it.
func backUpForRecovery(m *harness.Node) []string {
	m.T.Helper()
	dir := m.T.TempDir()
	file, phrase := filepath.Join(dir, "backup"), filepath.Join(dir, "passphrase")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		m.T.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)
	return []string{"recover", "--from", file, "--passphrase-file", phrase}
}

// recoverAndRun runs a recovery on a stopped machine, and marks the store that it serves then.
func recoverAndRun(m *harness.Node, args ...string) {
	m.T.Helper()
	m.Warren(args...).Must()
	m.Start("run", "--listen", "0.0.0.0:7070")
	m.AwaitNodes(v1.NodeReady, "m1")
	m.Ctl("label", "node/m1", "since=recovery", "--overwrite")
}

// awaitReadyz waits until a line of /readyz has a text.
func awaitReadyz(m *harness.Node, want string) {
	m.T.Helper()
	m.Await("/readyz says "+want, func() bool {
		return strings.Contains(m.Get("/readyz").Body, want)
	})
}

// checkOriginal checks that managers still have their own store, and a majority.
func checkOriginal(c *harness.Cluster, all ...*harness.Node) {
	c.T.Helper()
	for _, m := range all {
		m.Ctl("label", "node/m2", "works="+m.Name, "--overwrite")
		if out := m.Ctl("get", "node/m1", "-o", "yaml"); strings.Contains(out, "since: recovery") {
			c.T.Fatalf("%s has the store of the backup:\n%s", m.Name, out)
		}
	}
}

// awaitRecovered waits until managers belong to the recovered cluster.
func awaitRecovered(c *harness.Cluster, x *harness.Node, all ...*harness.Node) {
	c.T.Helper()
	for _, m := range all {
		c.Await(m.Name+" is of the recovered cluster", func() bool {
			r := m.Try("get", "node/m1", "-o", "jsonpath={.metadata.labels.since}")
			return r.OK() && r.Stderr == "" && strings.Contains(r.Out, "recovery")
		})
	}
	c.Await("all vote", func() bool {
		voters := 0
		for _, s := range x.Managers() {
			if s.Voter && s.Reachable {
				voters++
			}
		}
		return voters == len(all)+1
	})
}

// TestRestoredBesideTheSite tries a backup while the site works, and then has it take over.
func TestRestoredBesideTheSite(t *testing.T) {
	c, x, m1, m2, m3, recovery := newRecovery(t)
	r := x.Warren(recovery...)
	if r.OK() || !strings.Contains(r.Text(), "--rehearse") || !strings.Contains(r.Text(), "--take-over") {
		t.Fatalf("recover = %v, want a refusal that names both ways:\n%s", r.Err, r.Text())
	}

	t.Log("a copy that was cut off finds the site later")
	harness.Must(x.T, (*testbed.Host).Cut(x.Host))
	recoverAndRun(x, recovery...)
	harness.Must(x.T, (*testbed.Host).Heal(x.Host))
	awaitReadyz(x, "is a rehearsal")
	checkOriginal(c, m1, m2, m3)

	t.Log("the managers refuse by themselves")
	admin, err := pki.ClientConfig(filepath.Join(x.DataDir, "keys"))
	if err != nil {
		t.Fatal(err)
	}
	admin.ServerName = v1.ManagerName
	dial := func(ctx context.Context) (net.Conn, error) { return x.Dial(ctx, "tcp", m2.APIAddress()) }
	api, err := client.Dial(m2.APIAddress(), client.Options{TLS: admin, Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	c.Await("m2 declines to give way", func() bool {
		err := api.Membership.Yield(t.Context(), x.APIAddress(), rpc.StoreID{ID: "copy", Revision: math.MaxInt64})
		return err != nil && strings.Contains(err.Error(), "while the site works")
	})

	t.Log("it takes over when it is asked to")
	x.KillWarren()
	recoverAndRun(x, "recover", "--take-over")
	awaitRecovered(c, x, m2, m3)
	m1.AwaitSaying("replaced this one", "get", "nodes")
}

// TestLockedCopy has no key to ask the site with, until it is unlocked.
func TestLockedCopy(t *testing.T) {
	c := harness.New(t)
	m1, x := c.Add("m1"), c.Add("x")
	m1.Start("run", "--node-name", "m1", "--listen", "0.0.0.0:7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	key := strings.TrimSpace(m1.Ctl("cluster", "update", "--autolock"))
	checkNoKeyOnDisk(m1, key)
	recovery := backUpForRecovery(m1)
	if r := x.Warren(recovery...); r.OK() || !strings.Contains(r.Text(), "--rehearse") {
		t.Fatalf("recover = %v, want a refusal:\n%s", r.Err, r.Text())
	}
	harness.Must(x.T, (*testbed.Host).Cut(x.Host))
	x.Warren(recovery...).Must()
	x.Start("run")
	c.Await("the copy is unlocked", func() bool {
		err := unlock(x, key).Err
		return err == nil
	})
	harness.Must(x.T, (*testbed.Host).Heal(x.Host))
	awaitReadyz(x, "is a rehearsal")
}

// TestJobSurvivesRangesAndRecovery runs a job that is newer than the backup. It is neither cut short nor repeated.
func TestJobSurvivesRangesAndRecovery(t *testing.T) {
	c := harness.New(t)
	m, dir := c.Add("m1"), t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a.yaml", "{apiVersion: warren.io/v1, kind: Config, metadata: {name: a}, spec: {data: {a: b}}}")
	run := []string{"run", "--node-name", "m1", "--manifests", dir}
	m.Start(run...)
	m.AwaitNodes(v1.NodeReady, "m1")
	m.ImportImage(m)
	m.AwaitSaying("config/a", "get", "configs", "-o", "name")
	recovery := backUpForRecovery(m)
	write("b.yaml", "{apiVersion: warren.io/v1, kind: Job, metadata: {name: pay}, spec: {image: 'warren.io/hello:1'}}")
	m.AwaitSaying("Running", "get", "task/pay.1", "-o", "jsonpath={.status.phase}")
	r := m.Try("patch", "cluster/warren", "-p", `{"spec": {"taskNetwork": "10.80.0.0/16"}}`)
	if r.OK() || !strings.Contains(r.Stderr, "would interrupt job/pay") {
		t.Errorf("new ranges: %v, want a refusal:\n%s", r.Err, r.Stderr)
	}
	m.KillWarren()
	m.Warren(append(recovery, "--force")...).Must()
	m.Start(run...)
	m.AwaitSaying("may have done its work", "why", "job/pay")
}

// TestRestoredElsewhere brings managers back that were off during a recovery: a majority keeps its store, and a
// manager that stays alone follows, or stands down if the recovered one has its name.
func TestRestoredElsewhere(t *testing.T) {
	c, x, m1, m2, m3, recovery := newRecovery(t)
	m1.KillWarren()
	m2.KillWarren()
	m3.KillWarren()
	recoverAndRun(x, recovery...)
	m2.Start("run")
	m3.Start("run")
	awaitReadyz(x, "have run again")
	checkOriginal(c, m2, m3)
	x.KillWarren()
	m2.KillWarren()
	m3.KillWarren()
	recoverAndRun(x, append(recovery, "--force")...)
	m1.Start("run")
	m1.AwaitSaying("replaced this one", "get", "nodes")
	m2.Start("run")
	awaitRecovered(c, x, m2)
	x.AwaitNodes(v1.NodeReady, "m2")
}

// TestRestoredAndMoved starts managers with other addresses than the backup knows. One is told where the recovered one is, and remembers
// it.
func TestRestoredAndMoved(t *testing.T) {
	c, x, m1, m2, m3, recovery := newRecovery(t)
	m1.KillWarren()
	for m, at := range map[*harness.Node]*harness.Node{m2: m3, m3: m2} {
		if err := m.ChangeAddress(); err != nil {
			t.Fatal(err)
		}
		c.Await("the other one knows the new address", func() bool {
			return slices.ContainsFunc(at.Managers(), func(s rpc.MemberStatus) bool {
				return s.Name == m.Name && s.Reachable && s.Address == m.APIAddress()
			})
		})
	}
	recoverAndRun(x, append(recovery, "--take-over")...)
	m2.Ctl("label", "node/m2", "since=never")
	x.KillWarren()
	m2.KillWarren()
	m2.Start("run", "--managers", x.APIAddress()) // which is still off
	c.Await("it is written down", func() bool {
		data, _ := os.ReadFile(filepath.Join(m2.DataDir, "node.json"))
		return strings.Contains(string(data), x.APIAddress())
	})
	m2.KillWarren()
	m2.Start("run")
	x.Start("run", "--listen", "0.0.0.0:7070")
	awaitRecovered(c, x, m2, m3)
}
