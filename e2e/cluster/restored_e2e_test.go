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

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// newRecovery returns a cluster of three managers, and the command that recovers m1 from its backup on another machine, x.
func newRecovery(t *testing.T) (c *cluster, x, m1, m2, m3 *machine, recovery []string) {
	c = newCluster(t)
	m1, m2, m3, x = c.machine("m1"), c.machine("m2"), c.machine("m3"), c.machine("x")
	m1.Start("run", "--node-name", "m1", "--listen", "0.0.0.0:7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAsManager(m1)
	m3.JoinAsManager(m1)
	c.awaitQuorum(m1, m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	return c, x, m1, m2, m3, m1.backUpForRecovery()
}

// backUpForRecovery makes a backup file, and returns the command that recovers from it.
func (m *machine) backUpForRecovery() []string {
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
func (m *machine) recoverAndRun(args ...string) {
	m.T.Helper()
	if out, err := m.Warren(args...).CombinedOutput(); err != nil {
		m.T.Fatalf("%q: %v %s", args, err, out)
	}
	m.Start("run", "--listen", "0.0.0.0:7070")
	m.AwaitNodes(v1.NodeReady, "m1")
	m.Ctl("label", "node/m1", "since=recovery", "--overwrite")
}

// awaitReadyz waits until a line of /readyz has a text.
func (m *machine) awaitReadyz(want string) {
	m.T.Helper()
	m.Await("/readyz says "+want, func() bool {
		_, body := m.Get("/readyz")
		return strings.Contains(body, want)
	})
}

// checkOriginal checks that managers still have their own store, and a majority.
func (c *cluster) checkOriginal(all ...*machine) {
	c.T.Helper()
	for _, m := range all {
		m.Ctl("label", "node/m2", "works="+m.Name, "--overwrite")
		if out := m.Ctl("get", "node/m1", "-o", "yaml"); strings.Contains(out, "since: recovery") {
			c.T.Fatalf("%s has the store of the backup:\n%s", m.Name, out)
		}
	}
}

// awaitRecovered waits until managers belong to the recovered cluster.
func (c *cluster) awaitRecovered(x *machine, all ...*machine) {
	c.T.Helper()
	for _, m := range all {
		c.Await(m.Name+" is of the recovered cluster", func() bool {
			out, errs, err := m.Try("get", "node/m1", "-o", "jsonpath={.metadata.labels.since}")
			return err == nil && errs == "" && strings.Contains(out, "recovery")
		})
	}
	c.Await("all vote", func() bool {
		voters := 0
		for _, s := range x.managers() {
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
	out, err := x.Warren(recovery...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--rehearse") || !strings.Contains(string(out), "--take-over") {
		t.Fatalf("recover = %v, want a refusal that names both ways:\n%s", err, out)
	}

	t.Log("a copy that was cut off finds the site later")
	x.suffer((*testbed.Host).Cut)
	x.recoverAndRun(recovery...)
	x.suffer((*testbed.Host).Heal)
	x.awaitReadyz("is a rehearsal")
	c.checkOriginal(m1, m2, m3)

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
		err := api.Membership.Yield(t.Context(), x.APIAddress(), client.StoreID{ID: "copy", Revision: math.MaxInt64})
		return err != nil && strings.Contains(err.Error(), "while the site works")
	})

	t.Log("it takes over when it is asked to")
	x.KillWarren()
	x.recoverAndRun("recover", "--take-over")
	c.awaitRecovered(x, m2, m3)
	m1.awaitOutput("replaced this one", "get", "nodes")
}

// TestLockedCopy has no key to ask the site with, until it is unlocked.
func TestLockedCopy(t *testing.T) {
	c := newCluster(t)
	m1, x := c.machine("m1"), c.machine("x")
	m1.Start("run", "--node-name", "m1", "--listen", "0.0.0.0:7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	key := strings.TrimSpace(m1.Ctl("cluster", "update", "--autolock"))
	m1.checkNoKeyOnDisk(key)
	recovery := m1.backUpForRecovery()
	if out, err := x.Warren(recovery...).CombinedOutput(); err == nil || !strings.Contains(string(out), "--rehearse") {
		t.Fatalf("recover = %v, want a refusal:\n%s", err, out)
	}
	x.suffer((*testbed.Host).Cut)
	if out, err := x.Warren(recovery...).CombinedOutput(); err != nil {
		t.Fatalf("recover: %v\n%s", err, out)
	}
	x.Start("run")
	c.Await("the copy is unlocked", func() bool {
		_, _, err := x.unlock(key)
		return err == nil
	})
	x.suffer((*testbed.Host).Heal)
	x.awaitReadyz("is a rehearsal")
}

// TestJobSurvivesRangesAndRecovery runs a job that is newer than the backup. It is neither cut short nor repeated.
func TestJobSurvivesRangesAndRecovery(t *testing.T) {
	c := newCluster(t)
	m, dir := c.machine("m1"), t.TempDir()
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
	m.awaitOutput("config/a", "get", "configs", "-o", "name")
	recovery := m.backUpForRecovery()
	write("b.yaml", "{apiVersion: warren.io/v1, kind: Job, metadata: {name: pay}, spec: {image: 'warren.io/hello:1'}}")
	m.awaitOutput("Running", "get", "task/pay.1", "-o", "jsonpath={.status.phase}")
	_, errs, err := m.Try("patch", "cluster/warren", "-p", `{"spec": {"taskNetwork": "10.80.0.0/16"}}`)
	if err == nil || !strings.Contains(errs, "would interrupt job/pay") {
		t.Errorf("new ranges: %v, want a refusal:\n%s", err, errs)
	}
	m.KillWarren()
	if out, err := m.Warren(append(recovery, "--force")...).CombinedOutput(); err != nil {
		t.Fatalf("recover: %v\n%s", err, out)
	}
	m.Start(run...)
	m.awaitOutput("may have done its work", "why", "job/pay")
}

// TestRestoredElsewhere brings managers back that were off during a recovery: a majority keeps its store, and a
// manager that stays alone follows, or stands down if the recovered one has its name.
func TestRestoredElsewhere(t *testing.T) {
	c, x, m1, m2, m3, recovery := newRecovery(t)
	c.killWarren(m1, m2, m3)
	x.recoverAndRun(recovery...)
	m2.Start("run")
	m3.Start("run")
	x.awaitReadyz("have run again")
	c.checkOriginal(m2, m3)
	c.killWarren(x, m2, m3)
	x.recoverAndRun(append(recovery, "--force")...)
	m1.Start("run")
	m1.awaitOutput("replaced this one", "get", "nodes")
	m2.Start("run")
	c.awaitRecovered(x, m2)
	x.AwaitNodes(v1.NodeReady, "m2")
}

// TestRestoredAndMoved starts managers with other addresses than the backup knows. One is told where the recovered one is, and remembers
// it.
func TestRestoredAndMoved(t *testing.T) {
	c, x, m1, m2, m3, recovery := newRecovery(t)
	c.killWarren(m1)
	for m, at := range map[*machine]*machine{m2: m3, m3: m2} {
		if err := m.ChangeAddress(); err != nil {
			t.Fatal(err)
		}
		c.Await("the other one knows the new address", func() bool {
			return slices.ContainsFunc(at.managers(), func(s client.MemberStatus) bool {
				return s.Name == m.Name && s.Reachable && s.Address == m.APIAddress()
			})
		})
	}
	x.recoverAndRun(append(recovery, "--take-over")...)
	m2.Ctl("label", "node/m2", "since=never")
	c.killWarren(x, m2)
	m2.Start("run", "--managers", x.APIAddress()) // which is still off
	c.Await("it is written down", func() bool {
		data, _ := os.ReadFile(filepath.Join(m2.DataDir, "node.json"))
		return strings.Contains(string(data), x.APIAddress())
	})
	c.killWarren(m2)
	m2.Start("run")
	x.Start("run", "--listen", "0.0.0.0:7070")
	c.awaitRecovered(x, m2, m3)
}
