//go:build e2e

package cluster

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const stalledMessage = "the disk of manager m1 does not respond"

// managerOnDisk starts a manager with a disk of its own, and a worker that is connected to it.
func managerOnDisk(c *harness.Cluster) (m, w *harness.Node, disk *testbed.Disk) {
	m, w = c.Add("m1"), c.Add("w")
	disk, err := m.AddDisk()
	harness.Must(c.T, err)
	m.StartCluster(w)
	c.T.Cleanup(func() { harness.Must(c.T, disk.Thaw()) })
	return m, w, disk
}

// awaitFollowing changes a node at a manager, and waits until the node knows.
func awaitFollowing(m, at *harness.Node) {
	m.T.Helper()
	mark := fmt.Sprint(time.Now().UnixNano())
	at.AwaitCtl("label", "node/"+m.Name, "mark"+mark+"=yes")
	m.Await(m.Name+" follows the store", func() bool {
		return slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool {
			return n.Metadata.Labels["mark"+mark] != ""
		})
	})
}

// watchDowns returns a function that waits until nodes are ready, and fails if one has been down since this call. On a
// busy machine that may have happened before, while the node joined.
func watchDowns(c *harness.Cluster, at *harness.Node) (checkNeverDown func(...*harness.Node)) {
	count := func() map[string]string {
		all := map[string]string{}
		for _, match := range downEvent.FindAllStringSubmatch(at.Ctl("events"), -1) {
			all[match[1]] = match[2]
		}
		return all
	}
	before := count()
	return func(nodes ...*harness.Node) {
		c.T.Helper()
		for _, n := range nodes {
			at.AwaitNodes(v1.NodeReady, n.Name)
			if count()[n.Name] != before[n.Name] {
				c.T.Errorf("the healthy node %s has been down:\n%s", n.Name, at.Ctl("events"))
			}
		}
	}
}

var downEvent = regexp.MustCompile(`node/(\S+) +Down +(\d+)`)

// leaderOnDisk starts three managers. The first one leads, and has a disk of its own and a worker.
func leaderOnDisk(c *harness.Cluster) (m1, m2, m3, w *harness.Node, disk *testbed.Disk) {
	m1, w, disk = managerOnDisk(c)
	m2, m3 = c.Add("m2"), c.Add("m3")
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	c.Await("the worker knows all managers", func() bool {
		return w.HasLogged(m2.APIAddress()) && w.HasLogged(m3.APIAddress())
	})
	return m1, m2, m3, w, disk
}

// testSickLeader damages the disk of the leader of three managers. Only that one goes down, and it comes back.
// A replica that fails on it runs elsewhere.
func testSickLeader(t *testing.T, damage func(*testbed.Disk) error, mend func(m1, m2 *harness.Node, d *testbed.Disk) error) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3, w, disk := leaderOnDisk(c)
	m1.ImportImage(m1)
	m1.Apply(web, "--wait")
	onLeader := harness.TasksOn(m1.ReadyTasks(), m1.Name)
	if len(onLeader) == 0 {
		t.Fatal("no task is on m1")
	}
	checkNeverDown := watchDowns(c, m2)

	harness.Must(c.T, damage(disk))
	m1.KillTask(onLeader[0])
	awaitFollowing(w, m2)
	hasFailed := func(t v1.Task) bool { return t.Status.PID == onLeader[0].Status.PID }
	c.Await("the service is whole again", func() bool { return len(slices.DeleteFunc(m2.ReadyTasks(), hasFailed)) == 3 })
	m2.AwaitNodes(v1.NodeDown, "m1")
	c.Await("the event of a node that is down", func() bool { return downEvent.MatchString(m2.Ctl("events")) })
	awaitFollowing(w, m2)
	if a := m1.Get("/readyz"); a.Code == http.StatusOK {
		t.Errorf("the sick manager reports that it is ready: %s", a.Body)
	}

	harness.Must(c.T, mend(m1, m2, disk))
	m2.AwaitNodes(v1.NodeReady, "m1")
	awaitFollowing(w, m1)
	checkNeverDown(m2, m3, w)
}

func TestLeaderDiskStalls(t *testing.T) {
	testSickLeader(t, (*testbed.Disk).Freeze, func(m1, m2 *harness.Node, disk *testbed.Disk) error {
		if r := m1.Try("get", "nodes"); r.OK() || !strings.Contains(r.Stderr, stalledMessage) {
			t.Errorf("get nodes at the stalled manager = %v, want an error about its disk\n%s%s", r.Err, r.Out, r.Stderr)
		}
		m2.Await("the others name the cause", func() bool {
			return strings.Contains(m2.Try("cluster", "status").Stderr, stalledMessage)
		})
		return disk.Thaw()
	})
}

func TestLeaderDiskReadOnly(t *testing.T) {
	testSickLeader(t, (*testbed.Disk).Abort, func(m1, _ *harness.Node, disk *testbed.Disk) error {
		if err := disk.Repair(); err != nil {
			return err
		}
		m1.Start("run")
		return nil
	})
}

// TestLeaderOutOfInodes fills the disk of the leader. Its tasks still serve, so no node goes down.
func TestLeaderOutOfInodes(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3, w, disk := leaderOnDisk(c)
	checkNeverDown := watchDowns(c, m2)
	harness.Must(c.T, disk.ExhaustInodes())
	full := time.Now()
	m2.Ctl("wait", "node/"+m1.Name, "--for", "jsonpath={.status.diskFault.reason}=NoInodes")
	c.Await("a new leader would have missed it", func() bool { return time.Since(full) > 2*v1.DefaultDownAfter })
	awaitFollowing(w, m2)
	harness.Must(c.T, disk.FreeInodes())
	awaitFollowing(w, m1)
	checkNeverDown(m1, m2, m3, w)
}

// TestOnlyManagerStalls freezes the disk of the only manager for longer than a worker may be silent.
func TestOnlyManagerStalls(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w, disk := managerOnDisk(c)
	checkNeverDown := watchDowns(c, m)
	harness.Must(c.T, disk.Freeze())
	c.Await("a change fails with an error about the disk", func() bool {
		r := m.Try("label", "node/w", "floor=2")
		return !r.OK() && strings.Contains(r.Stderr, stalledMessage)
	})
	stalled := time.Now()
	c.Await("a silent worker would be down", func() bool { return time.Since(stalled) > v1.DefaultDownAfter })
	harness.Must(c.T, disk.Thaw())
	awaitFollowing(w, m)
	c.Add("late").Join(m)
	m.AwaitNodes(v1.NodeReady, "late") // so the controllers are at work again
	checkNeverDown(m, w)
}
