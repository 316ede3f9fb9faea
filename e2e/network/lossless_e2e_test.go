//go:build e2e

package network

import (
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/load"
)

const served = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: "warren.io/hello:1"
  args: ["-stop-slow", "50ms"]
  ports: [{port: 80, targetPort: 8080}]
  readiness: {http: {path: /healthz, port: 8080}}
`

// loadSet sends requests to a service from every machine.
type loadSet struct {
	c     *harness.Cluster
	loads []*load.Generator
}

// startLoad starts 200 requests a second from the last machine, and 50 from each of the others.
func startLoad(c *harness.Cluster, address string) *loadSet {
	all := &loadSet{c: c}
	for i, m := range c.Nodes {
		every := 20 * time.Millisecond
		if i == len(c.Nodes)-1 {
			every = 5 * time.Millisecond
		}
		l := load.Start(load.Config{URL: "http://" + address + "/", Dial: m.Dial, Every: every})
		c.T.Cleanup(l.Stop)
		all.loads = append(all.loads, l)
	}
	return all
}

// during runs do and fails the test for each request that failed meanwhile.
func (x *loadSet) during(what string, do func()) {
	x.c.T.Helper()
	begin := time.Now()
	do()
	time.Sleep(300 * time.Millisecond) // for pending answers
	for i, l := range x.loads {
		n, slowest := l.Answered()
		failed := l.Failures()
		x.c.T.Logf("%s, %s: %d answered since the start, the slowest in %s, %d failed", what, time.Since(begin).Round(time.Millisecond), n, slowest.Round(time.Millisecond), len(failed))
		if len(failed) > 0 {
			x.c.T.Errorf("%s, asked from %s:\n%s", what, x.c.Nodes[i].Name, load.Summary(failed))
		}
	}
}

// end stops the requests, and fails the test for each one that has failed since.
func (x *loadSet) end() {
	x.c.T.Helper()
	for i, l := range x.loads {
		l.Stop()
		if failed := l.Failures(); len(failed) > 0 {
			x.c.T.Errorf("in the end, asked from %s:\n%s", x.c.Nodes[i].Name, load.Summary(failed))
		}
	}
}

// awaitBackends waits until exactly count tasks of the service web accept connections, and returns its address.
func awaitBackends(m *harness.Node, tasks int) (address string) {
	m.T.Helper()
	m.Await("the service is reached", func() bool {
		vips, all := harness.Items[v1.VIP](m, "vips"), harness.Items[v1.Task](m, "tasks")
		vips = slices.DeleteFunc(vips, func(v v1.VIP) bool { return v.Metadata.Name != "web" })
		idle := func(t v1.Task) bool { return !t.Status.Ready || !t.Metadata.Deleted.IsZero() }
		if len(vips) != 1 || len(vips[0].Spec.Backends) != tasks || len(all) != tasks || slices.ContainsFunc(all, idle) {
			return false
		}
		address = vips[0].Spec.Address
		return true
	})
	return address
}

// TestNoRequestIsLost checks that every request from every machine is answered, whatever users do to a service and wherever warren is
// killed.
func TestNoRequestIsLost(t *testing.T) {
	c := harness.New(t)
	all := c.Start("m", "a", "b")
	m := all[0]
	m.Apply(served + "  replicas: 4\n")
	address := awaitBackends(m, 4)
	for _, x := range all {
		c.Await("it answers on "+x.Name, func() bool {
			conn, err := x.Dial(t.Context(), "tcp", address+":80")
			return err == nil && conn.Close() == nil
		})
	}
	x := startLoad(c, address)
	scale := func(n int) func() {
		return func() { m.Ctl("scale", "service/web", "--replicas", strconv.Itoa(n)); awaitBackends(m, n) }
	}
	x.during("scaling up", scale(7))
	x.during("scaling down", scale(3))
	x.during("an update", func() { m.Apply(served + "  replicas: 3\n  env: {V: 2}\n"); awaitBackends(m, 3) })
	x.testRollouts(m)
	x.during("a drain", func() { m.Ctl("node", "drain", "a"); awaitBackends(m, 3) })
	x.during("a drain by force", func() { m.Ctl("node", "uncordon", "a"); m.Ctl("node", "drain", "b", "--force"); awaitBackends(m, 3) })
	m.Ctl("node", "uncordon", "b")
	for _, victim := range all[:2] { // the manager and a worker
		x.during("the death of warren on "+victim.Name, func() {
			victim.KillWarren()
			if victim == m {
				m.Start("run", "--listen", m.APIAddress())
			} else {
				victim.Start("run")
			}
			m.AwaitNodes(v1.NodeReady, "m", "a", "b")
			scale(5)()
			scale(3)()
		})
	}
	x.during("an update of the only task", func() { scale(1)(); m.Ctl("restart", "service/web"); awaitBackends(m, 1) })
	scale(4)()
	x.testTaskCrashes(m)
	x.loads[1].Stop() // a removed node reaches no service
	x.during("the removal of "+all[1].Name, func() { m.Ctl("node", "rm", all[1].Name, "--force"); awaitBackends(m, 4) })
	x.end()
}

// dying is how long a killed process may still accept data, and its task be a backend, on a very busy machine.
const dying = 5 * time.Second

// testTaskCrashes kills tasks: only requests on their way to them may fail.
func (x *loadSet) testTaskCrashes(m *harness.Node) {
	x.c.T.Helper()
	longest, failed := time.Duration(0), 0
	for i := range 2 {
		victim := m.AwaitTasks(4)[i]
		if err := syscall.Kill(victim.Status.PID, syscall.SIGKILL); err != nil {
			x.c.T.Fatal(err)
		}
		killed := time.Now()
		x.c.Await("the task runs again", func() bool {
			return slices.ContainsFunc(harness.Items[v1.Task](m, "tasks"), func(t v1.Task) bool {
				return t.Metadata.Name == victim.Metadata.Name && t.Status.Ready && t.Status.PID != victim.Status.PID
			})
		})
		for _, l := range x.loads {
			for _, f := range l.Failures() {
				failed++
				longest = max(longest, f.Sent.Sub(killed))
			}
		}
	}
	x.c.T.Logf("2 tasks were killed: %d requests failed, the last was sent %s after", failed, longest.Round(time.Millisecond))
	if longest > dying {
		x.c.T.Errorf("requests fail for %s after a task was killed", longest)
	}
}
