package scheduler

import (
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
)

// Balancer moves tasks to nodes that have too few. It names a task and a node in the status of a service; the reconciler creates the
// successor there, and removes the task when the successor is healthy.
type Balancer struct{ Memory *BalancerMemory }

// planEvery limits how often all services are looked at, which also is the pace of moves.
const planEvery = 10 * time.Second

// Contract implements control.Controller.
func (b Balancer) Contract() control.Contract {
	return control.Contract{
		Name: "balancer", Runs: control.OnLeader,
		Reads: []control.Input{
			{Kind: "Cluster"},
			{Kind: "Job", Items: control.NoItems},
			balancerInput(b, destinationChanged),
			balancerInput(b, placeChanged),
			balancerInput(b, wishChanged),
			runIf(func(_, _ *v1.Set) bool { return b.Memory.waiting }),
			runIf(func(_, _ *v1.Trial) bool { return b.Memory.waiting }),
		},
		Writes: []string{"Service.status.rebalance"},
	}
}

// balancerInput triggers a run on changes that may upset the balance. Others only matter while a move is under way or
// held up.
func balancerInput[R any, P meta.Ptr[R]](b Balancer, upsets func(old, new P) bool) control.Input {
	return runIf(func(old, new P) bool {
		cameOrWent := old == nil || new == nil
		return b.Memory.waiting || cameOrWent || upsets(old, new)
	})
}

func destinationChanged(a, b *v1.Node) bool {
	return !offersSame(a, b) || whyClosed(a) != whyClosed(b) || !readySince(a).Equal(readySince(b))
}

func placeChanged(a, b *v1.Task) bool {
	return a.Spec.Node != b.Spec.Node || a.Status.Phase.Terminal() != b.Status.Phase.Terminal()
}

func wishChanged(old, new *v1.Service) bool {
	task, _ := v1.MovingTask(new)
	return task != "" || old.Metadata.Generation != new.Metadata.Generation || isUpdating(old) != isUpdating(new)
}

// balancing is a run of the balancer.
type balancing struct {
	tx     *control.Tx
	memory *BalancerMemory
	on     bool
	after  time.Duration // spec.rebalanceAfter
}

// Reconcile implements control.Controller.
func (b Balancer) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return control.Result{}, nil
	}
	b.Memory.mu.Lock()
	r := &balancing{tx: tx, memory: b.Memory, on: cluster.Spec.Rebalances(), after: cluster.Spec.EffectiveRebalanceAfter()}
	if tx.Explaining() {
		r.memory = b.Memory.clone()
		b.Memory.mu.Unlock()
	} else {
		defer b.Memory.mu.Unlock()
	}
	r.memory.observeNodes(tx, r.after)
	pause := min(planEvery, r.after) - tx.Now().Sub(r.memory.planned).Abs()
	plans := tx.Explaining() || r.on && pause <= 0
	if plans {
		r.memory.beginPlan(tx.Now())
	}
	moving := control.Where[v1.Service](tx, v1.ByMoving, "")
	r.memory.waiting = len(moving) > 0
	for _, svc := range moving {
		r.follow(svc)
	}
	if plans {
		r.plan(moving)
	} else if r.on {
		r.tx.RequeueAfter(pause)
	}
	return tx.Result(), nil
}

// follow ends the move of a service when it is complete, has failed, or is not wanted any more.
func (r *balancing) follow(svc *v1.Service) {
	if r.tx.Room() == 0 {
		r.tx.Requeue()
		return
	}
	name, to := v1.MovingTask(svc)
	failed := v1.FailedMoves(svc)
	earlier := slices.IndexFunc(failed, func(f v1.FailedMove) bool { return f.Node == to })
	old, next := r.movingTasks(svc)
	if old == nil {
		if next != nil && next.Status.Ready {
			r.tx.Event(svc, "Rebalanced", "%s replaced %s on node %s", next.Metadata.Name, name, to)
			failed = slices.DeleteFunc(failed, func(f v1.FailedMove) bool { return f.Node == to })
		}
	} else if why := r.whyCalledOff(svc, old, to); why != "" {
		r.tx.Event(svc, "RebalanceCanceled", "%s stays on node %s: %s", name, old.Spec.Node, why)
	} else if why := r.whyFailed(svc, old, next); why != "" {
		r.tx.Warn(svc, "RebalanceFailed", "%s stays on node %s: its successor on node %s %s", name, old.Spec.Node, to, why)
		if earlier < 0 {
			earlier, failed = len(failed), append(failed, v1.FailedMove{Node: to})
		}
		failed[earlier].Attempts++
		failed[earlier].Message = why
	} else {
		const text = "%s moves to node %s, so that the tasks are spread evenly; it serves until its successor there is healthy"
		r.tx.Explain(svc, text, name, to)
		r.tx.Explain(old, text, "it", to)
		return
	}
	r.record(svc, v1.Rebalance{Failed: failed})
}

// movingTasks returns the moving task of a service unless it is going, and its successor if there is one.
func (r *balancing) movingTasks(svc *v1.Service) (old, next *v1.Task) {
	name, to := v1.MovingTask(svc)
	for _, t := range control.Where[v1.Task](r.tx, v1.ByService, svc.Metadata.Name) {
		switch m := &t.Metadata; {
		case !m.Deleted.IsZero():
		case m.Name == name:
			old = t
		case m.Annotations[v1.AnnotationMovedFrom] != "" && m.Annotations[v1.AnnotationFollowsOn] == to && (next == nil || m.UID > next.Metadata.UID):
			next = t
		}
	}
	if old != nil && next != nil && !v1.IsMoveOf(next, old) { // it is from an earlier move
		next = nil
	}
	return old, next
}

// maxMessage limits what is stored about a failure.
const maxMessage = 200

// whyFailed returns why the successor of a moving task is given up, as a clause that follows its name, or "". It gets a single attempt,
// since the task that it would replace is healthy.
func (r *balancing) whyFailed(svc *v1.Service, old, next *v1.Task) string {
	state := "is not created"
	if next != nil {
		switch st := &next.Status; {
		case len(st.Pending) > 0:
			return "does not fit there any more"
		case placement.HasData(next): // the node of the task has not reported that
			return "shows that the image declares a volume, in which the task may have data"
		case st.Restarts > 0 || st.Failures > 0 || st.Phase.Terminal() || st.Reason == v1.ReasonImagePull:
			why := []rune("has failed: " + failureOf(next))
			return string(why[:min(len(why), maxMessage)])
		case v1.FetchesImage(next): // a slow link may take as long as it needs
			return ""
		case !old.Status.StopRequest.Deadline.IsZero(): // its update lock has its own timeout
			return ""
		}
		state = "is not healthy"
	}
	name, to := v1.MovingTask(svc)
	limit := time.Duration(*svc.Spec.EffectiveUpdate().ProgressDeadline) + max(svc.Spec.MinHealthyTime(), v1.DefaultHealthyTime)
	if left := limit - r.memory.lasted(mark{task: name, node: to, state: state}, r.tx.Now()); left > 0 {
		r.tx.RequeueAfter(left)
		return ""
	}
	return state + " after " + limit.String()
}

func failureOf(t *v1.Task) string {
	if problem := v1.TaskProblem(t); problem != "" {
		return problem
	}
	return "it was restarted"
}

// record writes the state of the moves of a service.
func (r *balancing) record(svc *v1.Service, is v1.Rebalance) {
	is.Template = svc.Status.Image.Template
	r.memory.waiting = true // for the commit
	control.Modify(r.tx, svc, func(s *v1.Service) {
		if s.Status.Rebalance = nil; is.Task != "" || len(is.Failed) > 0 {
			s.Status.Rebalance = &is
		}
	})
}
