//go:build e2e

package cluster

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/volumes"
)

// TestRepairedPool loses the table to a bad sector and xfs_repair. First the standby takes over. When the same happens
// there, the user goes on without the table.
func TestRepairedPool(t *testing.T) {
	t.Parallel()
	m, a, b := startWithStandby(t, "1h")
	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	m.Ctl("volume", "promote", "db") // which copies the row
	awaitRowCount(b, "1")
	loseTable := func(n, standby *harness.Node) {
		awaitStandby(m, standby.Name)
		image := volumes.PoolOf(n.DataDir).File()
		var table unix.Stat_t
		if err := cmp.Or(unix.Stat(m.VolumeStatus("db").Path+"/rows", &table), n.Reboot()); err != nil {
			t.Fatal(err)
		}
		if err := cmp.Or(volumes.UnmountPool(n.DataDir), os.RemoveAll(volumes.PoolOf(n.DataDir).MountPoint())); err != nil {
			t.Fatal(err)
		}
		m.Await("the pool is detached", func() bool { return harness.Local(t, "losetup", "-j", image).Must().Text() == "" })
		var sector int64
		fmt.Sscan(harness.Local(t, "xfs_db", "-r", "-c", fmt.Sprintf("convert ino %d daddr", table.Ino), image).Must().Text(), &sector)
		harness.Local(t, "dd", "if=/dev/zero", "of="+image, "count=1", fmt.Sprint("seek=", sector), "conv=notrunc,fsync").Must().Text()
		harness.Local(t, "xfs_repair", "-f", image).Must().Text()
		n.Start("run")
		m.AwaitOutput("may be damaged", "why", "volume/db")
		awaitRowCount(n, "0")
	}
	loseTable(b, a)
	m.AwaitOutput("may have damaged volume db", "node", "check", "b")
	m.AwaitOutput("may have damaged volume db", "why", "node/b")
	m.AwaitOutput("may be damaged", "why", "service/db")
	m.Ctl("volume", "promote", "db", "--yes")
	awaitRowCount(a, "1")

	loseTable(a, b)
	m.Ctl("volume", "adopt", "db", filepath.Base(filepath.Dir(m.VolumeStatus("db").Path)))
	awaitStandby(m, "b")
	m.AwaitOutput("has its data on node a", "why", "volume/db")
}

// TestDamageFailsOver damages a directory while the task runs: first outside the volume, which moves nothing, then in it.
func TestDamageFailsOver(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	_, err := a.AddDisk()
	harness.Must(c.T, err)
	harness.Local(t, "mount", "-o", "remount,errors=continue", a.DataDir).Must().Text() // or it would fail over for being read-only
	a.Flags = []string{"--volume-pool", "off"}
	m.StartCluster(a, b)
	a.ImportImage(m)
	m.Apply(strings.Replace(rows, "---", "spec: {node: a, standby: {every: 10s, node: b, failover: Automatic, maxLoss: 2m}}\n---", 1), "--wait")
	awaitStandby(m, "b")
	m.Await("it could fail over", func() bool {
		s := m.VolumeStatus("db").Standby
		return s.Fenceable()
	})

	logs, orders := filepath.Join(a.DataDir, "old-logs"), filepath.Join(m.VolumeStatus("db").Path, "orders")
	harness.Must(c.T, cmp.Or(os.Mkdir(logs, 0o700), os.Mkdir(orders, 0o700)))
	task := onlyTask(a).Metadata.Name
	damageDirectory(a, logs)

	// Each copy looks for damage. The first may have done so already.
	for _, order := range []string{"1", "2"} {
		harness.Must(c.T, os.WriteFile(filepath.Join(orders, order), []byte("paid"), 0o600))
		m.Await("the standby has order "+order, func() bool { return hasCopied(b, "orders/"+order) })
	}
	status := m.VolumeStatus("db")
	if fault := status.Conditions.Find(v1.ConditionDiskFault); fault.Reason != "" || onlyTask(a).Metadata.Name != task {
		t.Fatalf("after damage elsewhere, status = %+v, want no fault and still the task %s", status, task)
	}

	damageDirectory(a, orders)
	m.AwaitOutput("may be damaged", "why", "volume/db")
	awaitRowCount(b, "0")
	m.AwaitOutput("has its data on node b", "why", "volume/db")
	if got := harness.Local(t, "cat", m.VolumeStatus("db").Path+"/orders/2").Must().Text(); got != "paid" {
		t.Errorf("the last order = %q, want paid", got)
	}
}

// hasCopied reports whether a standby has a file, in its pool or outside.
func hasCopied(m *harness.Node, name string) bool {
	found, _ := exec.Command("find", filepath.Join(m.DataDir, "volumes"), "-path", "*/data/"+name).Output() // files come and go
	return len(found) > 0
}

// damageDirectory zeroes the first block of a directory on the disk from AddDisk, and reads it as a program would.
func damageDirectory(m *harness.Node, dir string) {
	t := m.T
	t.Helper()
	device := strings.TrimSpace(harness.Local(t, "findmnt", "--noheadings", "--output", "SOURCE", "--mountpoint", m.DataDir).Must().Text())
	if !strings.HasPrefix(device, "/dev/loop") {
		t.Fatalf("%s is not the disk of this test", device)
	}
	harness.Local(t, "fsfreeze", "--freeze", m.DataDir).Must().Text() // which empties the journal
	harness.Local(t, "fsfreeze", "--unfreeze", m.DataDir).Must().Text()
	image := strings.TrimSpace(harness.Local(t, "losetup", "--noheadings", "--output", "BACK-FILE", device).Must().Text())
	out, err := exec.Command("debugfs", "-c", "-n", "-R", "bmap "+strings.TrimPrefix(dir, m.DataDir)+" 0", image).Output()
	block, notNumber := strconv.Atoi(strings.TrimSpace(string(out)))
	var disk unix.Statfs_t
	if err := cmp.Or(err, notNumber, unix.Statfs(dir, &disk)); err != nil {
		t.Fatal(err)
	}
	errorCount := func() string {
		return harness.Local(t, "cat", filepath.Join("/sys/fs/ext4", filepath.Base(device), "errors_count")).Must().Text()
	}
	before := errorCount()
	harness.Local(t, "dd", "if=/dev/zero", "of="+image, "count=1", fmt.Sprint("bs=", disk.Bsize), fmt.Sprint("seek=", block), "conv=notrunc").Must().Text()
	m.Await("ext4 counts the error", func() bool {
		if errorCount() != before { // another error, during the node's walk of the volume, would count against that
			return true
		}
		harness.Local(t, "blockdev", "--flushbufs", device).Must().Text()
		_, _ = os.ReadDir(dir) // ext4 may skip the block without an error
		return false
	})
}

// TestPoolKeepsUpWithABurst writes several times the free space of an idle pool, as fast as the page cache takes it.
func TestPoolKeepsUpWithABurst(t *testing.T) {
	m, _, _ := startWithStandby(t, "1h")
	t.Log(harness.Local(t, "dd", "if=/dev/zero", "of="+m.VolumeStatus("db").Path+"/dump", "bs=1M", "count=2500").Must().Text())
}
