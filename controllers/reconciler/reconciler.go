// Package reconciler creates and removes the tasks of each service. It does the work of the Deployment, ReplicaSet,
// StatefulSet and DaemonSet controllers of Kubernetes. A task is like a pod: it never changes its template or its node,
// but is replaced. A slot is like the ordinal of a StatefulSet, except that it can have two tasks during a replacement.
//
// # Stages
//
// A reconcile gathers facts, decides, and commits the decision as a whole. The files are named after the stages:
//
//	observe  observe        what is there, and which template applies?       observed
//	target   resolveTarget  which hash and image make a task up to date?     target
//	slots    assignSlots    which task holds each slot, which one leaves?    slots
//	         locateData     which data ties a slot to a node?                slotData
//	         scale          which slots should there be?                     replicas
//	         fill           which are empty, or have a lost or failed task?  filled
//	update   updateTasks    which outdated tasks are next, or has it failed? progress
//	         passRequest    which stop or start in place, on request?
//	status   statusOf       what do users see?                               v1.ServiceStatus
//
// observe writes Revisions to the transaction, whatever is decided. The later stages only read the facts, observed and
// target, apart from the clocks in Uptimes. Only code that is given the plan can add a step to it, and each step
// needs a cause, which `warrenctl why` prints.
//
// # How a task is replaced
//
// No run knows the plan of the last one. A user changes the image of web, whose slot 1 has the task web-1-1:
//
//  1. observe records a Revision. The target has another hash now, so web-1-1 is outdated.
//  2. update.step picks as many slots as update.parallelism allows, and replaceOutdated creates the successor
//     web-1-2. The scheduler gives it a node, whose agent starts it. Each change of a task triggers another run.
//  3. assignSlots finds two tasks in the slot. The newer one is the holder; the older one is leaving, and still serves.
//  4. When web-1-2 has been ready for long enough, handOver removes web-1-1, and step turns to the next slot.
//     If the two cannot run side by side, v1.WhyStopsFirst says so to the scheduler or the agent, which hold
//     web-1-2 back. Then keepOrStop removes web-1-1 as soon as web-1-2 waits for nothing else.
//  5. When no outdated task is left, the rollout is complete, and its probation begins.
//
// If web-1-2 fails instead, stopIfFailed pauses the rollout or marks it as rolled back. Then observe chooses the last
// good Revision, web-1-2 is the outdated task, and the same steps lead back. Update locks and running
// jobs can delay any stop; see removeTask.
//
// Every other replacement begins in fillSlot:
//
//   - A task on a drained node gets a successor, and steps 3 and 4 follow (move).
//   - A task that has failed for good is replaced in one commit, after a delay (retry).
//   - A task on a node that is down is lost. It stays if its service is global, its data is there, or spec.nodeLoss
//     says so (replaceLost). Otherwise it usually gets a stand-in. That takes the slot as soon as it has a node, ready
//     or not, and is removed if the old node returns first (followStandIn).
package reconciler

import (
	"cmp"
	"context"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// Controller works on one Service at a time.
type Controller struct {
	// Up remembers how long tasks have been ready. If it is nil, only the times in their status count.
	Up *Uptimes
	// FindImage asks a registry for an image that a failed update has lacked. It may be nil.
	FindImage rollback.FindImage
	// Nodes keeps the list of nodes between runs. It may be nil.
	Nodes *placement.NodeCache
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	c.Up.forgetDeleted(tx)
	if recordChangedFiles(tx, name) {
		tx.Requeue()
		return tx.Result(), nil
	}
	svc, ok := control.Get[v1.Service](tx, name)
	if !ok {
		return tx.Result(), nil // its tasks are removed with their owner
	}
	revisions := historyOf(tx, svc)
	if len(revisions.orphans) > 0 { // it was deleted and created again, faster than the collector works
		revisions.deleteOrphans(tx)
		tx.Requeue()
		return tx.Result(), nil
	}
	o := c.observe(tx, svc, revisions)
	reserved := 1 + min(len(o.history.all), 1) // for the service, and a revision
	d := decide(o, tx.Room()-reserved)
	if all := d.plan.writes(svc); tx.RoomFor(all) < len(all) { // they are large; the rest comes with the next commit
		d = decide(o, tx.RoomFor(all)-reserved)
	}
	for _, t := range d.plan.create {
		o.markRestores(tx, t)
	}
	if len(d.plan.create)+len(d.plan.requests) > 0 {
		bounds.Of(tx, svc).Guard()
	}
	if d.commit(tx, o); !d.informNodes(tx, o) {
		tx.Requeue()
	}
	return tx.Result(), nil
}

// decide returns the next step towards the desired state, which creates and removes no more than limit objects.
// Each stage takes the result of the one before it, and adds its steps to the plan.
func decide(o *observed, limit int) decision {
	p := &plan{gate: o.gate(), writesLeft: limit, causes: map[string]cause{}}
	o.removePreempted(p)
	o.stopPrunedMigrations(p)

	want := resolveTarget(p, o)
	assigned := assignSlots(p, want)
	data := locateData(p, assigned)
	scaled := scale(p, assigned, data)
	result := advanceInOrder(scaled)
	carriedOut := scaled.passRequest()
	status := statusOf(p, scaled, result)
	status.RunRequest = carriedOut

	return decision{plan: p, status: status, doubtful: result.doubtful}
}

// advance fills the slots and updates their tasks, unless the service has to wait.
func advance(rs *replicas) progress {
	start := progress{rollout: rs.svc.Status.Rollout, missing: cmp.Or(rs.refs.missing, rs.builder.data.conflict)}
	if start.missing != "" {
		return start
	}
	if rs.jobs.blocks() {
		return rs.waitForJobs()
	}
	start.wait = rs.waitToBegin()
	if start.wait.blocks() {
		return start
	}
	return updateTasks(rs.fill(), start)
}
