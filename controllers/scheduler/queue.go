package scheduler

import (
	"math"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// waiter is a pending task, or a vacancy: a replacement that the reconciler has yet to create.
type waiter struct {
	task   *v1.Task
	claim  v1.Claim
	vacant bool
}

// These values of Claim.Others put a task ahead of the others of its priority.
const (
	aheadPreempting = -2 // room is being made for it
	aheadUrgent     = -1 // a user has just changed its service, and more tasks wait than fit in a commit
)

// queue returns pending tasks and vacancies, those with the best claim first.
func (r *round) queue(pending, vacancies []*v1.Task) []waiter {
	var urgent []string
	if len(pending) > r.tx.Room() {
		urgent = control.Urgent[v1.Service](r.tx)
	}
	all := make([]waiter, 0, len(pending)+len(vacancies))
	ahead := map[string]int{} // tasks of the same service
	lowest := math.MaxInt
	for _, t := range pending {
		service := t.Spec.Service
		c := r.claimOf(t, r.standingOf(service).placed+ahead[service])
		ahead[service]++
		if v1.IsPreempting(t) {
			c.Others = aheadPreempting
		} else if _, found := slices.BinarySearch(urgent, service); found {
			c.Others = aheadUrgent
		}
		all, lowest = append(all, waiter{task: t, claim: c}), min(lowest, c.Priority)
	}
	// A vacancy only goes before the tasks that its replacement would displace.
	for _, t := range vacancies {
		c := v1.Claim{Task: afterAllNames + t.Metadata.Name, Priority: r.priorities.of(t), Others: math.MaxInt}
		if r.isFirst(t) && ahead[t.Spec.Service] == 0 {
			c.Others = 0
		}
		ahead[t.Spec.Service]++
		if c.Others == 0 || c.Priority > lowest {
			next := &v1.Task{TypeMeta: t.TypeMeta, Metadata: t.Metadata, Spec: t.Spec}
			next.Spec.Node = ""
			all = append(all, waiter{task: next, claim: c, vacant: true})
		}
	}
	slices.SortFunc(all, func(a, b waiter) int { return v1.CompareClaims(b.claim, a.claim) })
	return all
}

const afterAllNames = "~"

func (r *round) claimOf(t *v1.Task, others int) v1.Claim {
	return v1.Claim{Task: t.Metadata.Name, Priority: r.priorities.of(t), Others: others, Needed: r.standingOf(t.Spec.Service).needed}
}

// vacancyTime is how long room is kept for a task whose node has gone down. The reconciler needs a moment, and a new
// leader some seconds. If it takes longer, the service waits for something.
const vacancyTime = time.Minute

// vacancies returns the tasks that the reconciler has yet to replace, and when one of them ceases to count. Without
// them, another task would start in their room only to be displaced.
func (r *round) vacancies() (tasks []*v1.Task, after time.Duration) {
	for _, t := range r.failed {
		svc := r.ownerOf(t)
		isRetried := svc != nil && t.Spec.TemplateHash == svc.Status.Image.Template && t.Spec.Restart.Policy != v1.RestartNever
		if isRetried && r.awaitsReplacement(t) {
			tasks = append(tasks, t)
		}
	}
	for _, p := range r.places {
		if p.node.Status.State != v1.NodeDown {
			continue
		}
		left := vacancyTime - r.tx.Now().Sub(p.node.Status.Conditions.Find(v1.ConditionReady).TransitionTime).Abs()
		if left <= 0 {
			continue
		}
		for t := range p.allTasks() {
			if svc := r.ownerOf(t); svc != nil && replacesAtOnce(svc, t) && r.awaitsReplacement(t) {
				tasks, after = append(tasks, t), trigger.Sooner(after, left)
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
