//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// authorityNumber returns the number of the authority.
func authorityNumber(m *harness.Node) int {
	for _, a := range harness.Items[v1.Authority](m, "authorities") {
		return a.Spec.Number
	}
	return -1
}

// trustedAuthorities returns the authorities that a node trusts, as text.
func trustedAuthorities(m *harness.Node) string {
	data, _ := os.ReadFile(keyFile(m, "ca.crt"))
	return string(data)
}

// TestRotation replaces the authority while everything is in use; afterwards nobody trusts the old one. A node that is off delays that
// until it is back. The rotation completes whoever is killed meanwhile.
func TestRotation(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3, w1, w2 := c.Add("m1"), c.Add("m2"), c.Add("m3"), c.Add("w1"), c.Add("w2")
	m1.Start("run", "--node-name", "m1", "--listen", "0.0.0.0:7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	w1.Join(m1)
	w2.Join(m2)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w1", "w2")
	w2.KillWarren()
	m1.AwaitNodes(v1.NodeDown, "w2")
	bePatient(m1) // with the others, which restart
	for _, m := range []*harness.Node{m1, m2, m3, w1} {
		m.AwaitCtl("image", "import", artifacts.HelloTar)
	}
	m2.Apply(strings.Replace(web, "replicas: 3", "replicas: 4", 1))
	tasks := m3.AwaitTasks(4, "m1", "m2", "m3", "w1")
	old := filepath.Join(t.TempDir(), "keys")
	if err := os.CopyFS(old, os.DirFS(filepath.Join(m1.DataDir, "keys"))); err != nil {
		t.Fatal(err)
	}
	w1.Try("--server", m1.APIAddress(), "--keys", old, "get", "nodes").Must()
	token := strings.TrimSpace(m1.Ctl("token", "create", "--role", "worker"))
	probes := startProbes(c, w1, m1, m2, m3)
	began := time.Now()
	rotation := m2.Begin("cluster", "rotate-ca")
	c.Await("the rotation waits for who is off", func() bool {
		s := harness.First[v1.Cluster](m1, "clusters").Status
		return s.Rotation == v1.RotationRenew && slices.Equal(s.Waiting, []string{"node/w2"})
	})
	t.Logf("all that are on have new certificates after %s", time.Since(began).Round(time.Millisecond))
	if errs := m3.Try("cluster", "status").Stderr; !strings.Contains(errs, "waiting for node/w2") {
		t.Errorf("cluster status says %q", errs)
	}
	w3 := c.Add("w3")
	w3.Start("join", m3.APIAddress(), "--token", token, "--node-name", "w3") // an old one
	m1.AwaitNodes(v1.NodeReady, "w3")
	began = time.Now()
	w2.Start("run")
	rotation.Wait().Must()
	t.Logf("done %s after the last one is back:\n%s", time.Since(began).Round(time.Millisecond), rotation)
	probes()
	c.CheckUntouched("rotation", tasks, m1.AwaitTasks(4, "m1", "m2", "m3", "w1"))
	m1.AwaitIdle()
	w1.AwaitIdle()
	testOldAuthorityRefused(c, old, m1, m2, m3, w1, w2, w3)
	testKilledDuringRotation(c, tasks, m1, m2, m3)
}

// startProbes lets a user read and write through all managers. The returned function stops that and reports failures.
func startProbes(c *harness.Cluster, at *harness.Node, managers ...*harness.Node) (end func()) {
	c.T.Helper()
	var servers []string
	for _, m := range managers {
		servers = append(servers, m.APIAddress())
	}
	config := filepath.Join(c.T.TempDir(), "config.yaml")
	anna := func(args ...string) harness.Result {
		return at.Try(append([]string{"--config", config, "--context", "lab"}, args...)...)
	}
	token := strings.TrimSpace(managers[0].Ctl("token", "create", "--role", "operator", "--user", "anna"))
	anna("login", strings.Join(servers, ","), "--token", token).Must()
	var stop atomic.Bool
	done := make(chan int, 1)
	c.T.Cleanup(func() { stop.Store(true) })
	var longest time.Duration
	var unknown int
	go func() {
		n := 0
		for ; !stop.Load() && !c.T.Failed(); n++ {
			began := time.Now()
			if r := anna("get", "services"); !r.OK() {
				c.T.Errorf("anna reads: %v", r)
			}
			write := []string{"label", "--overwrite", "service/web", fmt.Sprintf("probe=n%d", n)}
			r := anna(write...)
			if !r.OK() && strings.Contains(r.Stderr, "the leader changed before the answer came") { // as with any change of the leader
				unknown++
				r = anna(write...)
			}
			if !r.OK() {
				c.T.Errorf("anna writes: %s", r)
			}
			longest = max(longest, time.Since(began))
		}
		done <- n
	}()
	return func() {
		stop.Store(true)
		n := <-done
		c.T.Logf("%d reads and writes while the authority was replaced, %d writes with an unknown outcome, the longest pair %s", n, unknown, longest.Round(time.Millisecond))
		if r := anna("get", "services"); !r.OK() {
			c.T.Errorf("anna afterwards: %v", r)
		}
	}
}

// testOldAuthorityRefused checks that the old authority is refused everywhere.
func testOldAuthorityRefused(c *harness.Cluster, old string, all ...*harness.Node) {
	c.T.Helper()
	m, want := all[0], ""
	was := string(must(os.ReadFile(filepath.Join(old, "ca.crt"))))
	c.Await(m.Name+" believes only a new one", func() bool { want = trustedAuthorities(m); return strings.Count(want, "BEGIN") == 1 && want != was })
	for _, x := range all {
		c.Await(x.Name+" believes only the new one", func() bool { return trustedAuthorities(x) == want })
	}
	mixed := filepath.Join(c.T.TempDir(), "mixed") // trusts the new one, presents a certificate of the old one
	if err := os.CopyFS(mixed, os.DirFS(old)); err != nil {
		c.T.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(mixed, "ca.crt"), []byte(want+was), 0o600); err != nil {
		c.T.Fatal(err)
	}
	for _, x := range all[:3] {
		for _, dir := range []string{old, mixed} {
			if all[3].Try("--server", x.APIAddress(), "--keys", dir, "get", "nodes").OK() {
				c.T.Errorf("%s lets somebody in with a certificate of the old authority", x.Name)
			}
		}
	}
	if r := all[3].Try("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes"); !r.OK() {
		c.T.Errorf("the new key of the administrator: %s", r.Stderr)
	}
}

func must(data []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return data
}

// testKilledDuringRotation kills the leader when the new authority exists, and again when it signs.
func testKilledDuringRotation(c *harness.Cluster, tasks []v1.Task, all ...*harness.Node) {
	c.T.Helper()
	number := authorityNumber(all[0])
	rest := without(all, all[0].AwaitQuorum(all...))
	rotation := rest[0].Begin("cluster", "rotate-ca")
	for _, phase := range []v1.RotationPhase{v1.RotationIntroduce, v1.RotationRenew} {
		c.Await("phase "+string(phase), func() bool {
			now := harness.First[v1.Cluster](rest[0], "clusters").Status.Rotation
			return now == phase || now == v1.RotationForget || now == "" && authorityNumber(rest[0]) > number
		})
		leader := rest[0].AwaitQuorum(all...)
		leader.KillWarren()
		leader.Start("run")
	}
	c.Await("only a user is waited for, who does not come", func() bool {
		return slices.Equal(harness.First[v1.Cluster](rest[0], "clusters").Status.Waiting, []string{"user/anna"})
	})
	rest[1].AwaitQuorum(all...) // it may be the one that was killed last
	rest[1].Ctl("cluster", "rotate-ca", "--finish")
	rotation.Wait().Must()
	if now := authorityNumber(all[0]); now != number+1 {
		c.T.Errorf("authority %d", now)
	}
	all[0].AwaitQuorum(all...)
	c.CheckUntouched("rotation while leaders are killed", tasks, all[1].AwaitTasks(4, "m1", "m2", "m3", "w1"))
}
