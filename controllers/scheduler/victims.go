package scheduler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/ties"
)

// preemptible are the tasks of a node whose room another task may get.
type preemptible struct {
	leaving    []*v1.Task
	candidates []candidate // the lowest first
}

// candidate is a task that can be stopped without a loss of data. Its fields suppose that the candidates of its
// service that rank lower are stopped, too.
type candidate struct {
	task  *v1.Task
	claim v1.Claim
	// surplus is set if the other tasks of its service can do its work. surplusOnceReady is set if they only have
	// to be ready.
	surplus, surplusOnceReady bool
}

func (r *round) preemptibleOn(n *nodeInfo) *preemptible {
	if r.preemptible[n] != nil {
		return r.preemptible[n]
	}
	here := &preemptible{}
	r.preemptible[n] = here
	hosts := map[string]bool{} // tasks whose network others share
	for t := range n.allTasks() {
		hosts[t.Spec.NetworkTask] = true
	}
	for service, tasks := range n.services {
		var stoppable []*v1.Task
		for _, t := range tasks {
			switch {
			case t.Spec.Node != n.name: // it has been given its room in this run
			case r.leaves(t):
				here.leaving = append(here.leaving, t)
			case !hosts[t.Metadata.Name] && r.mayStop(t):
				stoppable = append(stoppable, t)
			}
		}
		if len(stoppable) > 0 {
			here.candidates = append(here.candidates, r.rank(stoppable, *r.replicasOf(service))...)
		}
	}
	slices.SortFunc(here.candidates, func(a, b candidate) int { return v1.CompareClaims(a.claim, b.claim) })
	return here
}

// mayStop reports whether the leader can stop a task, and its replacement would find all that it has written.
func (r *round) mayStop(t *v1.Task) bool {
	if policy.IsMigration(t) && mayHaveRun(t) { // a migration is left to finish
		return false
	}
	svc := r.ownerOf(t)
	if t.Spec.Job != "" {
		j, ok := control.Get[v1.Job](r.tx, t.Spec.Job)
		return ok && j.Metadata.Annotations[v1.AnnotationRunBy] == "" && !hasOwnFiles(t)
	}
	hasDataInRoot := svc != nil && mayHaveRun(t) && placement.KeepsRoot(svc, t)
	return svc != nil && !hasOwnFiles(t) && !hasDataInRoot
}

// mayHaveRun is true from the time at which a node has the image of a task: its next report may be on its way.
func mayHaveRun(t *v1.Task) bool {
	st := &t.Status
	return st.Phase == v1.TaskStarting || st.Phase == v1.TaskRunning || !st.StartedAt.IsZero() || st.Initialized > 0
}

// hasOwnFiles reports whether a task may have data that would be deleted with it.
func hasOwnFiles(t *v1.Task) bool {
	return mayHaveRun(t) && ties.Of(nil, t).Scratch != ties.None
}

// rank returns some tasks of one service as candidates. Those that do not serve go first, then the highest slots.
func (r *round) rank(tasks []*v1.Task, left replicaCount) (all []candidate) {
	slices.SortFunc(tasks, func(a, b *v1.Task) int {
		return cmp.Or(oneIf(a.Status.Ready)-oneIf(b.Status.Ready), b.Spec.Slot-a.Spec.Slot, byName(b, a.Metadata.Name))
	})
	for _, t := range tasks {
		left.steady--
		left.ready -= oneIf(t.Status.Ready)
		hasOthers := left.steady > 0
		isCovered := left.ready > 0 || !t.Status.Ready
		c := candidate{task: t, claim: r.claimOf(t, 0)}
		if hasOthers && isCovered {
			c.claim.Others = left.steady
		}
		if hasOthers && isInterchangeable(t) {
			c.surplus, c.surplusOnceReady = isCovered, !isCovered
		}
		all = append(all, c)
	}
	return all
}

// isInterchangeable reports whether the other tasks of a service do the same work as t.
func isInterchangeable(t *v1.Task) bool {
	s := &t.Spec
	isBound := s.OnlyNode != "" || s.HostnameOrdinal || s.WritesStorage() || s.HasDevices()
	return s.Job == "" && s.Restart.Policy == v1.RestartAlways && !isBound
}

// eligible returns the candidates that give way to a preemptor: those with a lower priority, and for the first task
// of a service the surplus of its equals. So each preemption raises the number of tasks of a priority, or else the
// number of its services that have one, at no cost to a higher priority. That is why it cannot go in circles.
func (r *round) eligible(c *preemptor, all []candidate) (victims []candidate) {
	if len(v1.TriedNodes(c.task)) > 0 { // without its image it would clear one node after the other
		return nil
	}
	for _, v := range all {
		service := v.task.Spec.Service
		switch {
		case v.claim.Priority > c.priority, service == c.task.Spec.Service: // never a victim
		case v.claim.Priority < c.priority && (v.surplus || !c.needs[service]):
			victims = append(victims, v)
		case c.first && v.surplus:
			victims = append(victims, v)
		case c.first && v.surplusOnceReady:
			r.queue.awaitsReadiness = true
		}
	}
	return victims
}
