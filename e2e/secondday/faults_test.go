//go:build e2e

package secondday

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

const sign = `apiVersion: warren.io/v1
kind: Service
metadata: {name: sign}
spec: {image: "` + helloImage + `", replicas: 2, readiness: {tcp: {port: 8080}}}
`

// withoutRestarts fails the test if a fault restarts a task of the app, or of a service that could move.
func (d *day) withoutRestarts(a *app, fault func()) {
	d.t.Helper()
	file := d.write("sign.yaml", sign)
	d.ctl("apply", "-f", file, "--wait")
	processes := func() (pids []int) {
		for _, t := range append(d.tasks(a), d.tasks(&app{name: "sign", way: &byFile})...) {
			pids = append(pids, t.Status.PID)
		}
		return pids
	}
	before := processes()
	fault()
	d.awaitNodes()
	if after := processes(); !slices.Equal(after, before) {
		d.t.Fatalf("processes = %v, want %v:\n%s", after, before, d.manager.Ctl("get", "tasks"))
	}
	d.ctl("delete", "-f", file, "--wait")
}

// awaitOverdue waits until the worker would be Down but for a reason.
func (d *day) awaitOverdue(reason string) {
	d.impatiently(func() {
		d.await("w is "+reason, func() bool {
			return find[v1.Node](d.site, "nodes", "w").Status.Conditions.Find(v1.ConditionReady).Reason == reason
		})
	})
}

func managerUnplugged(d *day, a *app) {
	d.withoutRestarts(a, func() {
		d.note("m is unplugged")
		d.must(d.manager.Cut())
		d.awaitOverdue(v1.ReasonIsolated)
		d.must(d.manager.Heal())
	})
}

func plannedStop(d *day, a *app) {
	d.withoutRestarts(a, func() {
		d.note("warren stop on w")
		d.must(d.worker.Warren("stop").Run())
		<-d.worker.Exited
		d.awaitOverdue(v1.ReasonStopped)
		d.awaitNewRow(a)
		d.start(d.worker)
	})
}

// sickDisk updates an app while the disk with its data fails. The update waits, and is not rolled back.
func sickDisk(d *day, a *app) {
	if s := a.slots[1]; s.node != "w" {
		d.moveTo(a, s, "w")
	}
	reason, fail, heal := v1.DiskStalled, d.disk.Freeze, d.disk.Thaw
	if d.rand.IntN(2) == 0 {
		reason, fail, heal = v1.DiskNoInodes, d.disk.ExhaustInodes, d.disk.FreeInodes
	}
	hasFault := func(want v1.DiskFaultReason) func() bool {
		return func() bool { return find[v1.Node](d.site, "nodes", "w").Status.DiskFault.Reason == want }
	}
	d.note("the disk of w: %s", reason)
	d.must(fail())
	d.await("w reports its disk", hasFault(reason))
	a.version = d.next() + 1
	d.deliver(a)
	d.awaitWhy(a, "cannot write to its disk")
	d.note("the disk of w works again")
	d.must(heal())
	d.await("w is well", hasFault(""))
}
