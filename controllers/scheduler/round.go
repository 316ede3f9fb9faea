package scheduler

import (
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
)

// round is one run of the scheduler.
type round struct {
	tx      *control.Tx
	cluster *clusterInfo
	queue   *queue

	// Decisions of this round, which the snapshot does not show.
	nominated []assignment
	displaced map[string]bool // by task

	// Results that are worked out on demand.
	replicas    map[string]*replicaCount   // see replicasOf
	preemptible map[*nodeInfo]*preemptible // see preemptibleOn
	departing   map[string][]*v1.Task      // see departingWriters
	orphaned    []*v1.Task                 // see orphans
	lowest      *int                       // see lowestPriority
}

func newRound(tx *control.Tx, cluster *clusterInfo, queue *queue) *round {
	return &round{tx: tx, cluster: cluster, queue: queue, displaced: map[string]bool{},
		replicas: map[string]*replicaCount{}, preemptible: map[*nodeInfo]*preemptible{}}
}

// run schedules the active tasks, as far as they fit into one commit.
func (r *round) run(changed changes) {
	defer r.clearNominations()
	sorted, all := r.popActive(changed)
	var firstExpiry time.Duration
	if all && len(sorted) > 0 {
		sorted, firstExpiry = r.withVacancies(sorted)
	}
	for i, next := range sorted {
		switch t := next.task; {
		case next.isVacancy:
			if fit := r.cluster.search(t); fit.hasNode() {
				r.nominate(t, fit.bestNode())
			}
		case r.tx.Room() <= len(r.cluster.volumes.Unbound(t)): // a task and its new volumes are bound in one commit
			r.postpone(sorted[i:])
			return
		case r.cluster.volumes.AwaitsCommit(t): // the next round knows where its volume is
		case hasLostService(r.tx, t): // it is about to be deleted
		case t.Spec.Job != "" && bounds.IsOrphan(r.tx, t): // likewise
		case r.awaitsGrant(t):
		case isNeedlessStandIn(r.tx, t):
			r.retrySoon() // it is needed again if the node fails once more
		default:
			r.scheduleOne(t)
		}
	}
	if len(r.nominated) > 0 { // otherwise no vacancy keeps room from anybody
		r.tx.RequeueAfter(firstExpiry)
	}
}

// awaitsGrant reports whether a task has lost a grant since it was made, and records that.
func (r *round) awaitsGrant(t *v1.Task) bool {
	limits := bounds.OfTask(r.tx, t)
	limits.Guard()
	why := limits.LackingFor(&t.Spec.TaskTemplate)
	if why != "" {
		r.setPending(t, *because("grant", "%s", why))
		r.queue.activate(t.Metadata.Name) // the cache does not follow projects
	}
	return why != ""
}

// scheduleOne binds a task to a node, or records why it has to wait.
func (r *round) scheduleOne(t *v1.Task) {
	fit := r.cluster.search(t)
	// The room of the predecessor is of no use to an update that starts the new task first.
	needsRoom := !fit.hasNode() || len(fit.feasible) == 0 && r.mustOverlap(t)
	if needsRoom && r.preempt(fit) {
		return
	}
	if !fit.hasNode() {
		r.reportUnschedulable(fit)
		return
	}
	best := fit.bestNode()
	if wait := r.permit(t, best); wait != nil {
		r.setPending(t, *wait)
		r.nominate(t, best)
		return
	}
	r.tx.Reason(t, nil, "%s", fit.whyBest(best))
	r.bind(t, best)
}

// agentFinalizer keeps a deleted task until its node has seen that nothing of it is left.
const agentFinalizer = "agent/tasks"

func (r *round) bind(t *v1.Task, n *nodeInfo) {
	r.countReplica(t)
	r.cluster.assume(t, n)
	r.cluster.volumes.Bind(r.tx, t, n.name)
	svc := r.ownerOf(t)
	control.Modify(r.tx, t, func(t *v1.Task) {
		t.Spec.Node, t.Status.Pending = n.name, nil
		// A node that is cut off may start a task before it can report that. A successor has to know of it all the same.
		if svc != nil && runsAlone(svc, t) && !slices.Contains(t.Metadata.Finalizers, agentFinalizer) {
			t.Metadata.Finalizers = append(t.Metadata.Finalizers, agentFinalizer)
		}
	})
	r.queue.activateAll() // unschedulable tasks may lack something else now
}

// nominate keeps room on a node from the tasks that come after t in this round.
func (r *round) nominate(t *v1.Task, n *nodeInfo) {
	r.countReplica(t)
	n.add(t)
	r.cluster.byLoad.fix(n)
	r.nominated = append(r.nominated, assignment{t, n})
	r.queue.activateAll() // nothing is stored, so the next round has to nominate it again
}

func (r *round) clearNominations() {
	for _, a := range r.nominated {
		a.on.remove(a.task)
	}
}

// setPending records why a task has no node, and reports whether that is news.
func (r *round) setPending(t *v1.Task, reasons ...v1.PendingReason) bool {
	if slices.Equal(t.Status.Pending, reasons) {
		return false
	}
	control.Modify(r.tx, t, func(t *v1.Task) { t.Status.Pending = reasons })
	r.queue.activate(t.Metadata.Name) // the commit may fail
	return true
}

// postpone leaves tasks to the next round, since the commit is full.
func (r *round) postpone(rest []*queuedTask) {
	r.tx.Requeue()
	if r.queue.allActive {
		return
	}
	for _, next := range rest {
		r.queue.activate(next.task.Metadata.Name)
	}
}

// retrySoon is for a wait whose end may not trigger a run.
func (r *round) retrySoon() {
	r.queue.activateAll()
	r.tx.RequeueAfter(time.Second)
}

// isNeedlessStandIn reports whether the reconciler is about to remove a stand-in, since the node of its task is
// back.
func isNeedlessStandIn(tx *control.Tx, t *v1.Task) bool {
	if placement.StandsInFor(t) == "" {
		return false
	}
	old, ok := control.Get[v1.Task](tx, placement.StandsInFor(t))
	if !ok || !old.Metadata.Deleted.IsZero() {
		return false
	}
	n, _ := control.Get[v1.Node](tx, old.Spec.Node)
	return !placement.NeedsStandIn(old, n)
}
