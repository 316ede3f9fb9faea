//go:build e2e

package cluster

import (
	"bytes"
	"crypto/sha256"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/policy/health"
)

// interruptAt runs warrenctl, interrupts it when a note begins with a text, and returns what it printed.
func interruptAt(m *harness.Node, text string, args ...string) string {
	m.T.Helper()
	p := m.Begin(args...)
	p.AwaitMoment("a note "+text, func() bool { return strings.Contains("\n"+p.String(), "\n"+text) })
	r := p.Stop(os.Interrupt)
	if r.OK() {
		m.T.Fatalf("it was not interrupted: %v", r)
	}
	return r.Out
}

// TestDiscardedDataDoesNotFailOver interrupts a restore for which the data had to go. The standby takes over only when
// it is promoted, whatever happens to the leader and to the volume's node.
func TestDiscardedDataDoesNotFailOver(t *testing.T) {
	t.Parallel()
	const size, free = 240 << 20, 230 << 20
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster()
	disk, err := a.AddDisk()
	harness.Must(c.T, err)
	a.Join(m)
	b.Join(m)
	m.AwaitNodes(v1.NodeReady, "a", "b")
	m.Ctl("node", "cordon", "m")
	m.ImportImage(m)
	const spec = "spec: {node: a, standby: {every: 10s, node: b, failover: Automatic, maxLoss: 5m}}\n---"
	m.Apply(strings.Replace(rows, "---", spec, 1), "--wait")
	awaitStandby(m, "b")
	crowdDisk(a, free)
	table := writeRandom(c, fileOf(awaitTaskOn(m, "a"), "/data/table"), size)
	awaitTable(m, b, table)
	file, pass := filepath.Join(t.TempDir(), "db.volume"), filepath.Join(t.TempDir(), "pass")
	harness.Must(c.T, os.WriteFile(pass, []byte("correct horse battery staple"), 0o600))
	m.Ctl("volume", "backup", "db", "-o", file, "--stop-tasks", "--passphrase-file", pass)
	awaitTaskOn(m, "a")
	volume := func() *v1.Volume { return &v1.Volume{Status: m.VolumeStatus("db")} }
	m.Await("b can take over", func() bool { return health.CanFailOver(volume()) })

	t.Log(interruptAt(m, "discarded", "volume", "restore", "db", "--from", file, "--passphrase-file", pass, "--discard-current"))
	expectNoFailover := func() {
		t.Helper()
		m.Await("the data is missing, or has failed over", func() bool { return v1.DataMissing(volume()) || volume().Status.Node != "a" })
		if v := volume(); v.Status.Node != "a" || v.Status.Move.Turn != 0 || health.CanFailOver(v) {
			t.Fatalf("status = %+v, want no failover", v.Status)
		}
	}
	expectNoFailover()
	harness.Must(c.T, disk.Repair())
	for _, x := range []*harness.Node{b, m} {
		harness.Must(x.T, (*testbed.Host).Reboot(x.Host))
	}
	for _, x := range []*harness.Node{m, b, a} {
		x.Start("run")
	}
	m.AwaitSaying("its data is lost", "why", "service/db")
	m.Await("b has asked a for a copy", func() bool { return strings.Contains(volume().Status.Standby.Copy.Message, "its data is lost") })
	expectNoFailover()
	harness.Must(c.T, disk.Repair())
	m.AwaitNodes(v1.NodeDown, "a")
	m.AwaitSaying("it does not take over by itself", "why", "volume/db")
	expectNoFailover()

	m.Ctl("volume", "promote", "db", "--yes")
	promoted, err := os.ReadFile(fileOf(awaitTaskOn(m, "b"), "/data/table"))
	harness.Must(c.T, err)
	if sum := sha256.Sum256(promoted); !bytes.Equal(sum[:], table) {
		t.Error("the promoted standby has another table")
	}
	a.Start("run")
	awaitTable(m, a, table)
	m.Await("a has removed the interrupted restore", func() bool {
		return !slices.ContainsFunc(volumes.Roots(a.DataDir), func(root string) bool {
			found, _ := filepath.Glob(filepath.Join(root, ".restore-*")) // the pattern is valid
			return len(found) > 0
		})
	})
}
