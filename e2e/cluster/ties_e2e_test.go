//go:build e2e

package cluster

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/policy/health"
)

// startTwoWorkers returns a manager that runs no tasks, and two equal workers.
func startTwoWorkers(t *testing.T) (c *harness.Cluster, m, a, b *harness.Node) {
	t.Helper()
	c = harness.New(t)
	m, a, b = c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	m.Ctl("node", "cordon", "m")
	m.ImportImage(m)
	return c, m, a, b
}

// awaitTaskOn returns the ready task on a node.
func awaitTaskOn(m *harness.Node, node string) (task *v1.Task) {
	m.T.Helper()
	m.Await("a task is ready on "+node, func() bool {
		for _, x := range harness.TasksOn(m.ReadyTasks(), node) {
			if x.Metadata.Deleted.IsZero() {
				task = &x
			}
		}
		return task != nil
	})
	return task
}

func fileOf(task *v1.Task, name string) string {
	return fmt.Sprintf("/proc/%d/root%s", task.Status.PID, name)
}

func runsHello(m *harness.Node) bool {
	all, err := m.Processes(testbed.Task)
	if err != nil {
		m.T.Fatal(err)
	}
	return slices.ContainsFunc(all, func(p testbed.Process) bool { return slices.Contains(p.Args, "-rows") })
}

// TestLeaseOutlastsWarrenAndShim kills both beside a writer that logs nothing, and so does not notice. Its successor
// does not overlap with it, and has its host name and its LAN address.
func TestLeaseOutlastsWarrenAndShim(t *testing.T) {
	t.Parallel()
	c, m, a, b := startTwoWorkers(t)
	m.Ctl("cluster", "set", "allow="+string(v1.AllowHostNetwork))
	octets := a.Address.Addr().As4()
	octets[3] = 100
	address := netip.PrefixFrom(netip.AddrFrom4(octets), a.Address.Bits())
	volume := "spec: {node: a, standby: {every: 10s, node: b, failover: Automatic, maxLoss: 2m}}\n---"
	identity := fmt.Sprintf("  hostname: 'db-{{.Node.Name}}'\n  lan: [{address: %s}]\n", address)
	m.Apply(strings.Replace(rows, "---", volume, 1)+identity, "--wait")
	awaitStandby(m, "b")
	m.Await("b can take over", func() bool { return health.CanFailOver(&v1.Volume{Status: m.VolumeStatus("db")}) })

	a.KillWarren()
	harness.Must(c.T, a.Kill(testbed.Shim))
	if !runsHello(a) {
		t.Fatal("the writer has died with its shim, so nothing is tested")
	}
	m.Await("the writer runs on b", func() bool { return runsHello(b) })
	if runsHello(a) {
		t.Fatal("the writer runs on both nodes")
	}
	name, err := os.ReadFile(fileOf(awaitTaskOn(m, "b"), "/etc/hostname"))
	if got := strings.TrimSpace(string(name)); err != nil || got != "db-a" {
		t.Errorf("the host name on b is %q (%v), want db-a", got, err)
	}
	m.Await("it answers at its LAN address", func() bool { return requestRows(m, "GET", address.Addr().String()) == "0" })

	b.KillWarren()
	harness.Must(c.T, b.Kill(testbed.Shim))
	harness.Must(c.T, b.Kill(testbed.Guard))
	m.Await("the kernel has ended the writer", func() bool { return !runsHello(b) })
}

// TestHostnameStaysWithData moves a broker, and then renames it, prunes it with its volume, and restores a backup of
// it into a new volume.
func TestHostnameStaysWithData(t *testing.T) {
	t.Parallel()
	c, m, _, _ := startTwoWorkers(t)
	apply := func(service, volume, spec string) {
		m.Apply(fmt.Sprintf(`{apiVersion: warren.io/v1, kind: Volume, metadata: {name: %[2]s}, spec: {%[3]s}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: %[1]s}
spec: {image: "warren.io/hello:1", hostname: "mq-{{.Node.Name}}", mounts: [{volume: %[2]s, path: /data}]}
`, service, volume, spec), "--wait")
	}
	check := func(after, service, want string) {
		t.Helper()
		m.Ctl("rollout", "status", "service/"+service)
		name, err := os.ReadFile(fileOf(awaitTaskOn(m, "b"), "/etc/hostname"))
		if got := strings.TrimSpace(string(name)); err != nil || got != want {
			t.Fatalf("after %s, the host name is %q (%v), want %s", after, got, err, want)
		}
	}
	apply("mq", "data", "node: a")
	apply("mq", "data", "node: b")
	check("the move", "mq", "mq-a")

	m.Ctl("delete", "service/mq")
	apply("broker", "data", "")
	check("the rename", "broker", "mq-a")

	m.Ctl("delete", "service/broker", "volume/data")
	m.Await("the volume is gone", func() bool { return len(harness.Items[v1.Volume](m, "volumes")) == 0 })
	apply("broker", "data", "")
	check("the prune", "broker", "mq-a")

	pass, file := filepath.Join(t.TempDir(), "passphrase"), filepath.Join(t.TempDir(), "data.backup")
	harness.Must(c.T, os.WriteFile(pass, []byte("correct horse battery staple"), 0o600))
	m.Ctl("volume", "backup", "data", "-o", file, "--passphrase-file", pass)
	m.Ctl("delete", "service/broker")
	apply("fresh", "empty", "node: b")
	check("a start without data", "fresh", "mq-b")
	m.Ctl("volume", "restore", "empty", "--from", file, "--passphrase-file", pass)
	check("the restore", "fresh", "mq-a")
}

const savesAtStop = `apiVersion: warren.io/v1
kind: Config
metadata: {name: conf}
spec: {data: {app.conf: "1"}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: till}
spec:
  image: warren.io/hello:1
  args: [-stop-slow, 10s]
  stopGracePeriod: 20s
  mounts: [{path: /etc/app, config: conf, writable: true}]
`

// TestFilesSavedAtStopStay drains a task that first writes to its upload while it stops.
func TestFilesSavedAtStopStay(t *testing.T) {
	t.Parallel()
	c, m, _, _ := startTwoWorkers(t)
	m.Apply(savesAtStop, "--wait")
	first := m.ReadyTasks()[0]
	m.Ctl("patch", "node/"+first.Spec.Node, "-p", `{"spec": {"unschedulable": true, "drain": "`+string(v1.DrainGentle)+`"}}`)
	m.Await("the task stops", func() bool {
		for _, x := range harness.Items[v1.Task](m, "tasks") {
			if x.Metadata.Name == first.Metadata.Name {
				return x.Status.Reason == v1.ReasonStopping
			}
		}
		return false
	})
	harness.Must(c.T, os.WriteFile(fileOf(&first, "/etc/app/state"), []byte("saved"), 0o644))
	next := awaitTaskOn(m, first.Spec.Node)
	if got, err := os.ReadFile(fileOf(next, "/etc/app/state")); string(got) != "saved" {
		t.Errorf("%s has %q (%v)", next.Metadata.Name, got, err)
	}
}
