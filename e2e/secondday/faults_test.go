//go:build e2e

package secondday

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const sign = `apiVersion: warren.io/v1
kind: Service
metadata: {name: sign}
spec: {image: "` + helloImage + `", replicas: 2, readiness: {tcp: {port: 8080}}}
`

// withoutRestarts fails the test if a fault restarts a task of the app, or of a service that could move.
func (d *day) withoutRestarts(a *app, fault func()) {
	d.T.Helper()
	file := d.write("sign.yaml", sign)
	d.ctl("apply", "-f", file, "--wait")
	check := d.rememberProcesses(a, &app{name: "sign", way: &byFile})
	fault()
	d.awaitNodes()
	check()
	d.ctl("delete", "-f", file, "--wait")
}

// rememberProcesses returns a function that fails the test if the apps have other processes than now.
func (d *day) rememberProcesses(apps ...*app) (check func()) {
	processes := func() (pids []int) {
		for _, a := range apps {
			for _, t := range d.tasks(a) {
				pids = append(pids, t.Status.PID)
			}
		}
		return pids
	}
	before := processes()
	return func() {
		d.T.Helper()
		if after := processes(); !slices.Equal(after, before) {
			d.T.Fatalf("processes = %v, want %v:\n%s", after, before, d.manager.Ctl("get", "tasks"))
		}
	}
}

// awaitOverdue waits until the worker would be Down but for a reason.
func (d *day) awaitOverdue(reason string) {
	d.impatiently(func() {
		d.Await("w is "+reason, func() bool {
			return harness.Find[v1.Node](d.site.manager, "nodes", "w").Status.Conditions.Find(v1.ConditionReady).Reason == reason
		})
	})
}

func managerUnplugged(d *day, a *app) {
	d.withoutRestarts(a, func() {
		d.note("m is unplugged")
		harness.Must(d.T, d.manager.Cut())
		d.awaitOverdue(v1.ReasonIsolated)
		harness.Must(d.T, d.manager.Heal())
	})
}

func plannedStop(d *day, a *app) {
	d.withoutRestarts(a, func() {
		d.note("warren stop on w")
		d.worker.Warren("stop").Must()
		d.worker.AwaitExit()
		d.awaitOverdue(v1.ReasonStopped)
		d.awaitNewRow(a)
		d.start(d.worker)
	})
}

// moveToWorker moves the first replica of an app to the worker, unless it is there.
func (d *day) moveToWorker(a *app) {
	if s := a.slots[1]; s.node != "w" {
		d.moveTo(a, s, "w")
	}
}

func sickDisk(d *day, a *app) {
	if d.rand.IntN(2) == 0 {
		d.updateOnFaultyDisk(a, v1.DiskNoInodes, d.disk.ExhaustInodes, d.disk.FreeInodes)
	} else {
		d.updateOnFaultyDisk(a, v1.DiskStalled, d.disk.Freeze, d.disk.Thaw)
	}
}

// readOnlyDisk aborts the worker's file system, which only a reboot and a check mend.
func readOnlyDisk(d *day, a *app) {
	abort := func() error {
		// ext4 may report success for an fsync that the abort interrupts, and lose its data.
		for _, writer := range d.installed() {
			writer.rows.hold.Lock()
			defer writer.rows.hold.Unlock()
		}
		// An abort also loses the latest writes, which is the subject of the tests of power cuts.
		dir, err := os.Open(d.worker.DataDir)
		harness.Must(d.T, err)
		defer dir.Close()
		harness.Must(d.T, unix.Syncfs(int(dir.Fd())))
		return d.disk.Abort()
	}
	repair := func() error {
		d.awaitOutage(a)
		if err := d.disk.Repair(); err != nil {
			return err
		}
		d.worker.AwaitExit()
		d.start(d.worker)
		d.awaitNodes()
		return nil
	}
	d.updateOnFaultyDisk(a, v1.DiskReadOnly, abort, repair)
}

// updateOnFaultyDisk updates an app while the disk with its data fails. The update waits, and is not rolled back.
func (d *day) updateOnFaultyDisk(a *app, reason v1.DiskFaultReason, fail, heal func() error) {
	d.moveToWorker(a)
	hasFault := func(want v1.DiskFaultReason) func() bool {
		return func() bool {
			return harness.Find[v1.Node](d.site.manager, "nodes", "w").Status.DiskFault.Reason == want
		}
	}
	d.note("the disk of w: %s", reason)
	harness.Must(d.T, fail())
	d.Await("w reports its disk", hasFault(reason))
	a.version = d.next() + 1
	d.deliver(a)
	d.awaitWhy(a, "cannot write to its disk")
	d.note("the disk of w works again")
	harness.Must(d.T, heal())
	d.Await("w is well", hasFault(""))
}

// bootWithoutDisk starts the worker before its disk is mounted. It writes nothing meanwhile, and goes on by itself.
func bootWithoutDisk(d *day, a *app) {
	d.moveToWorker(a)
	d.powerOff(d.worker)
	d.note("warren starts on w without its disk")
	d.worker.StartAgain()
	d.Await("w waits for its disk", func() bool {
		return strings.Contains(d.worker.Get("/readyz").Body, "waits for its disk")
	})
	d.awaitWorkerDown()
	d.awaitWhy(a, "node w")
	if a.replicas == 1 {
		d.awaitOutage(a)
	}
	if found, err := os.ReadDir(d.worker.DataDir); err != nil || len(found) > 0 {
		d.T.Fatalf("the mount point has %v, %v; want nothing", found, err)
	}
	d.note("the disk of w is mounted")
	harness.Must(d.T, d.disk.Mount())
	d.diskUnmounted = false
	d.awaitNodes()
}

// tills has no data, but no node has room for the task of the other.
const tills = `apiVersion: warren.io/v1
kind: Service
metadata: {name: tills}
spec: {image: "` + helloImage + `", replicas: 2, placement: {maxPerNode: 1}, update: {minHealthyTime: 100ms}}
`

// flappingLink cuts off the worker again and again, until it is Down. No task restarts, since none has anywhere to go.
func flappingLink(d *day, a *app) {
	d.moveToWorker(a)
	file, stateless := d.write("tills.yaml", tills), &app{name: "tills", way: &byFile}
	d.ctl("apply", "-f", file, "--wait")
	check := d.rememberProcesses(append(d.installed(), stateless)...)
	for range 3 {
		d.note("w is cut off")
		harness.Must(d.T, d.worker.Cut())
		d.manager.AwaitNodes(v1.NodeDown, "w")
		d.Await("a stand-in waits", func() bool { return len(d.tasks(stateless)) == 3 })
		d.note("w is back")
		harness.Must(d.T, d.worker.Heal())
		d.awaitNodes()
		d.Await("there are two tills again", func() bool { return len(d.tasks(stateless)) == 2 })
		for _, b := range d.installed() {
			d.settle(b)
			// A client that writes once a second may miss the time between two cuts, and take them for one outage.
			d.Await(b.service()+" serves again", func() bool { return b.rows.write(d.T.Context()) == nil })
		}
		d.awaitNewRow(a)
		check()
	}
	d.ctl("delete", "-f", file, "--wait")
}

// changeRanges moves the cluster to other address ranges, where it stays. All tasks restart, with their rows.
func changeRanges(d *day, _ *app) {
	tasks, services := "10.80.", "10.81."
	if strings.HasPrefix(harness.Find[v1.Cluster](d.site.manager, "clusters", v1.ClusterName).Spec.TaskNetwork, tasks) {
		tasks, services = "10.82.", "10.83."
	}
	for _, a := range d.installed() {
		a.rows.expectGap()
	}
	patch := fmt.Sprintf(`{"spec": {"taskNetwork": "%s0.0/16", "serviceNetwork": "%s0.0/16"}}`, tasks, services)
	d.Await("no run of a CronJob is in the way", func() bool {
		r := d.manager.Try("patch", "cluster/"+v1.ClusterName, "-p", patch)
		if !r.OK() && !strings.Contains(r.Stderr, "would interrupt") {
			d.T.Fatalf("patch: %v", r)
		}
		return r.OK()
	})
	isBehind := func(t v1.Task) bool { return !strings.HasPrefix(t.Status.Address, tasks) }
	for _, a := range d.installed() {
		d.Await(a.service()+" is in the new range", func() bool { return !slices.ContainsFunc(d.tasks(a), isBehind) })
		d.awaitNewRow(a)
	}
}
