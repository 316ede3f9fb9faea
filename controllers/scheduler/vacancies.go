package scheduler

import (
	"cmp"
	"math"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// vacancyTime is how long room is kept for a task whose node has gone down. The reconciler needs a moment, and a
// new leader some seconds. If it takes longer, the service waits for something.
const vacancyTime = time.Minute

// afterAllNames puts a vacancy behind the tasks with an equal claim.
const afterAllNames = "~"

// withVacancies adds to all pending tasks the replacements that the reconciler has yet to create, and returns when one
// of these ceases to count. Without them, another task would start in their room only to be displaced.
func (r *round) withVacancies(pending []*queuedTask) ([]*queuedTask, time.Duration) {
	lowest := pending[len(pending)-1].claim.Priority
	unreplaced, firstExpiry := r.unreplaced(lowest)
	var vacancies []*queuedTask
	seen := map[string]bool{}
	for _, t := range unreplaced {
		service := t.Spec.Service
		c := v1.Claim{Task: afterAllNames + t.Metadata.Name, Priority: r.cluster.priorities.of(t), Others: math.MaxInt}
		if !seen[service] && r.isFirst(t) && len(r.pendingWhere(v1.ByService, service)) == 0 {
			c.Others = 0
		}
		seen[service] = true
		if c.Others == 0 || c.Priority > lowest { // it only goes before the tasks that the replacement would displace
			next := &v1.Task{TypeMeta: t.TypeMeta, Metadata: t.Metadata, Spec: t.Spec}
			next.Spec.Node = ""
			vacancies = append(vacancies, &queuedTask{task: next, service: service, claim: c, isVacancy: true})
		}
	}
	slices.SortFunc(vacancies, byClaim)
	return merge(pending, vacancies), firstExpiry
}

// unreplaced returns the failed tasks without a replacement, and the lost ones whose replacement may displace a task
// of the lowest priority.
func (r *round) unreplaced(lowest int) (tasks []*v1.Task, after time.Duration) {
	mayPreempt := func(service string) bool {
		return r.cluster.priorities[service] > lowest || r.cachedReplicas(service).placed == 0
	}
	for _, t := range r.cluster.failed {
		svc := r.ownerOf(t)
		isCurrent := svc != nil && t.Spec.TemplateHash == svc.Status.Image.Template
		if isCurrent && policy.IsRetried(t) && r.awaitsReplacement(t) {
			tasks = append(tasks, t)
		}
	}
	for _, n := range r.cluster.nodes {
		if n.node.Status.State != v1.NodeDown {
			continue
		}
		left := vacancyTime - r.tx.Now().Sub(n.node.Status.Conditions.Find(v1.ConditionReady).TransitionTime).Abs()
		if left <= 0 {
			continue
		}
		for service, lost := range n.services {
			if !mayPreempt(service) { // as most, which have replicas elsewhere
				continue
			}
			for _, t := range lost {
				if svc := r.ownerOf(t); svc != nil && replacesAtOnce(svc, t) && r.awaitsReplacement(t) {
					tasks = append(tasks, t)
					after = min(cmp.Or(after, left), left)
				}
			}
		}
	}
	slices.SortFunc(tasks, func(a, b *v1.Task) int { return byName(a, b.Metadata.Name) })
	return tasks, after
}

func (r *round) awaitsReplacement(t *v1.Task) bool {
	replaces := func(x *v1.Task) bool { return v1.SameSlot(x, t) && x.Metadata.Deleted.IsZero() }
	return !r.leaves(t) && !slices.ContainsFunc(control.Where[v1.Task](r.tx, v1.ByService, t.Spec.Service), replaces)
}

// replacesAtOnce reports whether a service does not wait for the node of a task.
func replacesAtOnce(svc *v1.Service, t *v1.Task) bool {
	loss := svc.Spec.NodeLoss
	waits := loss != nil && (loss.Action == v1.Keep || loss.After > 0)
	return !waits && !slices.Contains(svc.Status.Nodes, t.Spec.Node)
}
