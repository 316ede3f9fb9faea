//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/fakeagents"
	"warren.io/warren/e2e/harness"
)

// TestHundredAgents connects one hundred agents to three managers. Their heartbeats write nothing on any manager, and cost next to nothing.
func TestHundredAgents(t *testing.T) {
	t.Parallel()
	const many = 100
	c := harness.New(t)
	m1, m2, m3 := c.Add("m1"), c.Add("m2"), c.Add("m3")
	m1.StartCluster()
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	managers := []*harness.Node{m1, m2, m3}
	m1.AwaitQuorum(managers...)
	token := strings.TrimSpace(m1.Ctl("token", "create", "--role", "worker", "--uses", strconv.Itoa(many)))
	h, err := c.Network.AddHost("swarm")
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	swarm, err := fakeagents.Start(t.Context(), h, t.TempDir(), token, many, m1.APIAddress(), m2.APIAddress(), m3.APIAddress())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = swarm.Stop() })
	c.Await("all agents are ready", func() bool { return countReady(m2) == many+3 })
	t.Logf("%d agents joined and were ready after %s", many, round(time.Since(began)))
	c.Await("signs of life write nothing and cost next to nothing", func() bool { // at first there is other work, and on a busy machine some come late
		revision, written, cpu, from := m1.Revision(), bytesWritten(c, managers), cpuTime(c, managers), time.Now()
		time.Sleep(5 * v1.DefaultHeartbeat)
		window, cheap := time.Since(from), true
		for i, after := range cpuTime(c, managers) {
			share := 100 * float64(after-cpu[i]) / float64(window)
			t.Logf("%s: %.2f %% of a processor, %s", managers[i].Name, share, procField(managers[i], "status", "VmRSS"))
			cheap = cheap && share <= 10 // generous for a busy machine; the benchmark has the figure
		}
		after, commits, ready := bytesWritten(c, managers), m1.Revision()-revision, countReady(m3)
		t.Logf("in %s: %s bytes written, before %s; %d commits; %d nodes are ready", round(window), after, written, commits, ready)
		return cheap && after == written && commits == 0 && ready == many+3
	})
}

// countReady returns the number of ready nodes.
func countReady(m *harness.Node) (count int) {
	for _, n := range harness.Items[v1.Node](m, "nodes") {
		if n.Status.State == v1.NodeReady {
			count++
		}
	}
	return count
}

// bytesWritten returns how many bytes warren has written to disk on each machine.
func bytesWritten(c *harness.Cluster, all []*harness.Node) string {
	var out []string
	for _, m := range all {
		out = append(out, procField(m, "io", "write_bytes"))
	}
	return strings.Join(out, " ")
}

// cpuTime returns the processor time of warren on each machine.
func cpuTime(c *harness.Cluster, all []*harness.Node) (out []time.Duration) {
	for _, m := range all {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.Cmd.Process.Pid))
		if err != nil {
			c.T.Fatal(err)
		}
		fields := strings.Fields(string(data[strings.LastIndexByte(string(data), ')')+1:]))
		user, _ := strconv.Atoi(fields[11])
		system, _ := strconv.Atoi(fields[12])
		out = append(out, time.Duration(user+system)*10*time.Millisecond)
	}
	return out
}

// procField returns a line from a file of /proc about warren.
func procField(m *harness.Node, file, name string) string {
	m.T.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", m.Cmd.Process.Pid, file))
	if err != nil {
		m.T.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if key, value, _ := strings.Cut(line, ":"); key == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
