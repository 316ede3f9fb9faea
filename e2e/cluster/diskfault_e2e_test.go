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

var workerDiskFaults = []workerDiskFault{
	{v1.DiskReadOnly, "read-only file system", (*testbed.Disk).Abort, (*testbed.Disk).Repair},
	{v1.DiskStalled, "does not respond", (*testbed.Disk).Freeze, (*testbed.Disk).Thaw},
	{v1.DiskNoInodes, "out of inodes", (*testbed.Disk).ExhaustInodes, (*testbed.Disk).FreeInodes},
}

// faultyWorker is the worker w, whose disk can get a fault, with its manager m.
type faultyWorker struct {
	*machine
	manager *machine
	disk    *testbed.Disk
	fault   workerDiskFault
}

// withEachDiskFault runs a test for all faults at once, since it mostly waits.
func withEachDiskFault(t *testing.T, test func(*testing.T, faultyWorker)) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, fault := range workerDiskFaults {
		running.Go(func() {
			t.Run(string(fault.reason), func(t *testing.T) { test(t, startFaultyWorker(t, fault)) })
		})
	}
}

func startFaultyWorker(t *testing.T, fault workerDiskFault) faultyWorker {
	c := newCluster(t)
	m, w := c.machine("m"), c.machine("w")
	disk, err := w.AddDisk()
	if err != nil {
		t.Fatal(err)
	}
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "w")
	w.ImportImage(m)
	return faultyWorker{w, m, disk, fault}
}

func (w faultyWorker) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

// breakDisk syncs first: an aborted file system loses the latest writes, which is the subject of other tests.
func (w faultyWorker) breakDisk() {
	dir, err := os.Open(w.DataDir)
	w.must(err)
	defer dir.Close()
	w.must(unix.Syncfs(int(dir.Fd())))
	w.must(w.fault.begin(w.disk))
}

// mendDisk waits until the fault is gone. Only an aborted file system needs a reboot.
func (w faultyWorker) mendDisk() {
	w.must(w.fault.end(w.disk))
	if w.fault.reason == v1.DiskReadOnly {
		w.Start("run")
	}
	w.Await("the worker is ready again", func() bool {
		code, _ := w.Get("/readyz")
		return code == 200 && w.statusOf("w").DiskFault.Reason == ""
	})
}

func (w faultyWorker) statusOf(node string) v1.NodeStatus {
	for _, n := range harness.Items[v1.Node](w.manager, "nodes") {
		if n.Metadata.Name == node {
			return n.Status
		}
	}
	return v1.NodeStatus{}
}

func (w faultyWorker) applyHere(service, spec string, flags ...string) {
	w.T.Helper()
	w.manager.Apply(fmt.Sprintf(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: %s},
  spec: {image: "warren.io/hello:1", placement: {constraints: [node.name == w]}, %s}}`, service, spec), flags...)
}

func (w faultyWorker) tasksOf(service string) []v1.Task {
	all := harness.Items[v1.Task](w.manager, "tasks")
	return slices.DeleteFunc(all, func(t v1.Task) bool { return t.Spec.Service != service })
}

func (w faultyWorker) awaitFaultInReadyz() {
	w.T.Helper()
	w.Await("/readyz names the fault", func() bool {
		code, body := w.Get("/readyz")
		return code == 503 && strings.Contains(body, w.fault.message)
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
		w.Await("three tasks are ready", func() bool { return len(m.readyTasks()) == 3 })
		if s := w.statusOf("w"); s.DiskFree < 1<<30 || s.DiskFree > s.Capacity.Disk || s.Capacity.Disk > 2<<30 {
			t.Errorf("%s of %s are free, want most of 2Gi", s.DiskFree, s.Capacity.Disk)
		}
		kept := w.tasksOf("kept")[0]

		w.breakDisk()
		began := time.Now()
		w.applyHere("late", "replicas: 1") // mostly before the fault is known, so that its start hangs or fails
		w.Await("the fault is reported", func() bool { return w.statusOf("w").DiskFault.Reason == w.fault.reason })
		t.Logf("reported after %s", time.Since(began))
		w.awaitFaultInReadyz()
		metric := fmt.Sprintf("warren_node_disk_fault{reason=%q} 1", w.fault.reason)
		if _, body := w.Get("/metrics"); !strings.Contains(body, metric) {
			t.Errorf("the metrics lack %s", metric)
		}

		if w.fault.reason == v1.DiskNoInodes { // the reserve may have let it start
			m.Ctl("delete", "service/late")
			w.Await("the late task is gone", func() bool { return len(w.tasksOf("late")) == 0 })
			w.applyHere("late", "replicas: 1")
		}
		w.Await("a wait names the node", func() bool {
			_, errs, _ := m.Try("rollout", "status", "service/late", "--timeout", "1s")
			return strings.Contains(errs, "; node w cannot write to its disk")
		})

		w.must(syscall.Kill(w.tasksOf("crashes")[0].Status.PID, syscall.SIGKILL))
		w.Await("the crash is reported", func() bool { return len(m.readyTasks()) == 2 })
		m.Ctl("delete", "service/crashes", "service/deleted", "service/late")
		w.Await("the deleted tasks are gone", func() bool { return len(harness.Items[v1.Task](m, "tasks")) == 1 })
		if got := w.countProcesses(testbed.Task); got != 1 {
			t.Errorf("%d processes of tasks run, want 1", got)
		}
		if now := w.tasksOf("kept")[0].Status; !now.Ready || now.PID != kept.Status.PID {
			t.Errorf("status of the task that stays = %+v, want %+v", now, kept.Status)
		}

		w.mendDisk()
		w.applyHere("next", "replicas: 1", "--wait")
		w.Await("nothing is left of the deleted tasks", func() bool {
			var names []string
			for _, task := range m.readyTasks() {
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
	for name, stops := range map[string][][]string{
		"running": {{"stop", "--tasks"}},
		"stopped": {{"stop"}, {"stop", "--tasks"}},
	} {
		t.Run(name, func(t *testing.T) {
			withEachDiskFault(t, func(t *testing.T, w faultyWorker) {
				w.applyHere("web", "replicas: 1", "--wait")
				w.breakDisk()
				for _, args := range stops {
					began := time.Now()
					if _, errs, err := w.Run("", w.Binary("warren"), args...); err != nil {
						t.Fatalf("warren %s: %v\n%s", args, err, errs)
					}
					t.Logf("warren %s took %s", args, time.Since(began))
				}
				if got := w.countProcesses(testbed.Task); got != 0 {
					t.Errorf("%d processes of tasks run, want 0", got)
				}
				out, _, err := w.Run("", w.Binary("warren"), "check")
				if err == nil || !strings.Contains(out, w.fault.message) {
					t.Errorf("warren check: %v, want a failure with %q\n%s", err, w.fault.message, out)
				}
				w.Start("run")
				w.awaitFaultInReadyz()
				w.mendDisk()
				w.Await("the task runs again", func() bool {
					return w.countProcesses(testbed.Task) == 1 && len(w.manager.readyTasks()) == 1
				})
			})
		})
	}
}

// TestServiceOutlivesFaultyDisk checks that a replica that fails on a faulty disk runs elsewhere, and updates succeed.
func TestServiceOutlivesFaultyDisk(t *testing.T) {
	t.Parallel()
	withEachDiskFault(t, func(t *testing.T, w faultyWorker) {
		m, healthy := w.manager, w.c.machine("h")
		healthy.Join(m)
		m.AwaitNodes(v1.NodeReady, "h")
		m.ImportImage(m)
		healthy.ImportImage(m)
		const web = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", replicas: 3, env: {VERSION: "%d"}}}`
		m.Apply(fmt.Sprintf(web, 1), "--wait")
		tasks := m.readyTasks()
		at := slices.IndexFunc(tasks, func(t v1.Task) bool { return t.Spec.Node == "w" })
		if at < 0 {
			t.Fatalf("no task is on w: %+v", tasks)
		}
		pid := tasks[at].Status.PID

		w.breakDisk()
		began := time.Now()
		w.must(syscall.Kill(pid, syscall.SIGKILL))
		w.Await("the service is whole again", func() bool {
			for _, node := range []string{"m", "h"} {
				if w.statusOf(node).State == v1.NodeDown {
					t.Fatalf("the healthy node %s is Down", node)
				}
			}
			// The inodes of the old process may be enough for a restart in place.
			ready := slices.DeleteFunc(m.readyTasks(), func(t v1.Task) bool { return t.Status.PID == pid })
			return len(ready) == 3
		})
		t.Logf("whole again after %s", time.Since(began))

		w.Await("the leader knows the fault", func() bool {
			return w.statusOf("w").Conditions.Find(v1.ConditionDiskFault).Status == meta.True
		})
		m.Apply(fmt.Sprintf(web, 2), "--wait")
		for _, task := range m.readyTasks() {
			if task.Spec.Node == "w" && task.Metadata.Deleted.IsZero() {
				t.Errorf("after the update, %s is on the faulty node", task.Metadata.Name)
			}
		}
	})
}
