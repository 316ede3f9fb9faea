//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

type workerDiskFault struct {
	reason     v1.DiskFaultReason
	message    string
	begin, end func(*testbed.Disk) error
}

var (
	readOnlyDisk = workerDiskFault{v1.DiskReadOnly, "read-only file system", (*testbed.Disk).Abort, (*testbed.Disk).Repair}
	stalledDisk  = workerDiskFault{v1.DiskStalled, "does not respond", (*testbed.Disk).Freeze, (*testbed.Disk).Thaw}
	noInodes     = workerDiskFault{v1.DiskNoInodes, "out of inodes", (*testbed.Disk).ExhaustInodes, (*testbed.Disk).FreeInodes}
)

// faultyWorker is the worker w, whose disk can get a fault, with its manager m.
type faultyWorker struct {
	*harness.Node
	manager *harness.Node
	disk    *testbed.Disk
	fault   workerDiskFault
}

// withEachDiskFault runs a test for all faults at once, since it mostly waits.
func withEachDiskFault(t *testing.T, test func(*testing.T, faultyWorker)) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, fault := range []workerDiskFault{readOnlyDisk, stalledDisk, noInodes} {
		running.Go(func() {
			t.Run(string(fault.reason), func(t *testing.T) { test(t, startFaultyWorker(t, fault)) })
		})
	}
}

func startFaultyWorker(t *testing.T, fault workerDiskFault) faultyWorker {
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	disk, err := w.AddDisk()
	if err != nil {
		t.Fatal(err)
	}
	m.StartCluster(w)
	w.ImportImage(m)
	return faultyWorker{w, m, disk, fault}
}

// breakDisk syncs first: an aborted file system loses the latest writes, which is the subject of other tests.
func (w faultyWorker) breakDisk() {
	dir, err := os.Open(w.DataDir)
	harness.Must(w.T, err)
	defer dir.Close()
	harness.Must(w.T, unix.Syncfs(int(dir.Fd())))
	harness.Must(w.T, w.fault.begin(w.disk))
}

// mendDisk waits until the fault is gone. Only an aborted file system needs a reboot.
func (w faultyWorker) mendDisk() {
	harness.Must(w.T, w.fault.end(w.disk))
	if w.fault.reason == v1.DiskReadOnly {
		w.Start("run")
	}
	w.Await("the worker is ready again", func() bool {
		code := w.Get("/readyz").Code
		return code == 200 && w.manager.NodeStatus("w").DiskFault.Reason == ""
	})
}

func (w faultyWorker) applyHere(service, spec string, flags ...string) {
	w.T.Helper()
	w.manager.Apply(fmt.Sprintf(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: %s},
  spec: {image: "warren.io/hello:1", placement: {constraints: [node.name == w]}, %s}}`, service, spec), flags...)
}

func (w faultyWorker) awaitFaultInReadyz() {
	w.T.Helper()
	w.Await("/readyz names the fault", func() bool {
		a := w.Get("/readyz")
		return a.Code == 503 && strings.Contains(a.Body, w.fault.message)
	})
}

// TestWorkerDiskFault checks that a worker reports a fault, keeps its statuses true, releases tasks, and recovers.
func TestWorkerDiskFault(t *testing.T) {
	t.Parallel()
	withEachDiskFault(t, func(t *testing.T, w faultyWorker) {
		m := w.manager
		w.applyHere("kept", "readiness: {http: {port: 8080}}")
		w.applyHere("crashes", "restart: {delay: 1h, maxDelay: 1h}")
		w.applyHere("deleted", `args: [-lines, "-1", -rate, "5"], mounts: [{path: /tmp, emptyDir: {name: tmp}}]`)
		w.Await("three tasks are ready", func() bool { return len(m.ReadyTasks()) == 3 })
		if s := w.manager.NodeStatus("w"); s.DiskFree < 1<<30 || s.DiskFree > s.Capacity.Disk || s.Capacity.Disk > 2<<30 {
			t.Errorf("%s of %s are free, want most of 2Gi", s.DiskFree, s.Capacity.Disk)
		}
		kept := w.manager.Tasks("kept")[0]

		w.breakDisk()
		began := time.Now()
		w.applyHere("late", "replicas: 1") // mostly before the fault is known, so that its start hangs or fails
		w.Await("the fault is reported", func() bool { return w.manager.NodeStatus("w").DiskFault.Reason == w.fault.reason })
		t.Logf("reported after %s", time.Since(began))
		w.awaitFaultInReadyz()
		metric := fmt.Sprintf("warren_node_disk_fault{reason=%q} 1", w.fault.reason)
		if body := w.Get("/metrics").Body; !strings.Contains(body, metric) {
			t.Errorf("the metrics lack %s", metric)
		}

		if w.fault.reason == v1.DiskNoInodes { // the reserve may have let it start
			m.Ctl("delete", "service/late")
			w.Await("the late task is gone", func() bool { return len(w.manager.Tasks("late")) == 0 })
			w.applyHere("late", "replicas: 1")
		}
		w.Await("a wait names the node", func() bool {
			return strings.Contains(m.Try("rollout", "status", "service/late", "--timeout", "1s").Stderr, "; node w cannot write to its disk")
		})

		harness.Must(w.T, syscall.Kill(w.manager.Tasks("crashes")[0].Status.PID, syscall.SIGKILL))
		w.Await("the crash is reported", func() bool { return len(m.ReadyTasks()) == 2 })
		m.Ctl("delete", "service/crashes", "service/deleted", "service/late")
		w.Await("the deleted tasks are gone", func() bool { return len(harness.Items[v1.Task](m, "tasks")) == 1 })
		if got := countProcesses(w.Node, testbed.Task); got != 1 {
			t.Errorf("%d processes of tasks run, want 1", got)
		}
		if now := w.manager.Tasks("kept")[0].Status; !now.Ready || now.PID != kept.Status.PID {
			t.Errorf("status of the task that stays = %+v, want %+v", now, kept.Status)
		}

		w.mendDisk()
		w.applyHere("next", "replicas: 1", "--wait")
		w.Await("nothing is left of the deleted tasks", func() bool {
			var names []string
			for _, task := range m.ReadyTasks() {
				names = append(names, task.Metadata.Name)
			}
			left, err := w.FindOrphans(names...)
			dirs, _ := os.ReadDir(filepath.Join(w.DataDir, "emptydirs"))
			return err == nil && len(left)+len(dirs) == 0
		})
	})
}

// TestCommandsOnFaultyDisk checks that the commands of warren name a fault and do not hang.
func TestCommandsOnFaultyDisk(t *testing.T) {
	t.Parallel()
	withEachDiskFault(t, func(t *testing.T, w faultyWorker) {
		w.applyHere("web", "replicas: 1", "--wait")
		stopTasks := func(first ...[]string) {
			w.breakDisk()
			for _, args := range append(first, []string{"stop", "--tasks"}) {
				w.Warren(args...).Must()
			}
			if got := countProcesses(w.Node, testbed.Task); got != 0 {
				t.Errorf("%d processes of tasks run, want 0", got)
			}
			r := w.Warren("check")
			if r.OK() || !strings.Contains(r.Out, w.fault.message) {
				t.Errorf("warren check: %v, want a failure with %q\n%s", r.Err, w.fault.message, r.Out)
			}
			w.Start("run")
			w.awaitFaultInReadyz()
			w.mendDisk()
			w.Await("the task runs again", func() bool {
				return countProcesses(w.Node, testbed.Task) == 1 && len(w.manager.ReadyTasks()) == 1
			})
		}
		stopTasks()
		stopTasks([]string{"stop"}) // so that the command has to end the tasks without the node
	})
}

// TestServiceOutlivesFaultyDisk checks that a replica that fails on a faulty disk runs elsewhere, and updates succeed.
func TestServiceOutlivesFaultyDisk(t *testing.T) {
	t.Parallel()
	w := startFaultyWorker(t, stalledDisk)
	m, healthy := w.manager, w.Cluster.Add("h")
	healthy.Join(m)
	m.AwaitNodes(v1.NodeReady, "h")
	m.ImportImage(m)
	healthy.ImportImage(m)
	const web = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", replicas: 3, env: {VERSION: "%d"}}}`
	m.Apply(fmt.Sprintf(web, 1), "--wait")
	tasks := m.ReadyTasks()
	at := slices.IndexFunc(tasks, func(t v1.Task) bool { return t.Spec.Node == "w" })
	if at < 0 {
		t.Fatalf("no task is on w: %+v", tasks)
	}
	pid := tasks[at].Status.PID

	w.breakDisk()
	began := time.Now()
	harness.Must(w.T, syscall.Kill(pid, syscall.SIGKILL))
	w.Await("the service is whole again", func() bool {
		for _, node := range []string{"m", "h"} {
			if w.manager.NodeStatus(node).State == v1.NodeDown {
				t.Fatalf("the healthy node %s is Down", node)
			}
		}
		ready := slices.DeleteFunc(m.ReadyTasks(), func(t v1.Task) bool { return t.Status.PID == pid })
		return len(ready) == 3
	})
	t.Logf("whole again after %s", time.Since(began))

	w.Await("the leader knows the fault", func() bool {
		return w.manager.NodeStatus("w").Conditions.Find(v1.ConditionDiskFault).Status == meta.True
	})
	m.Apply(fmt.Sprintf(web, 2), "--wait")
	for _, task := range m.ReadyTasks() {
		if task.Spec.Node == "w" && task.Metadata.Deleted.IsZero() {
			t.Errorf("after the update, %s is on the faulty node", task.Metadata.Name)
		}
	}
}
