package health

import (
	"slices"
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
)

// Reasons of the assessment of a fence.
const (
	ReasonFencePending = "FencePending" // its node is about to enforce it
	ReasonFenceGap     = "FenceGap"     // its node is down, or has failed to enforce it
	ReasonFenceLifted  = "FenceLifted"  // the end of a trial has taken it along
)

// AssessFences says whether the nodes enforce the present fence of a Service, Job or CronJob or, for the Cluster, of
// all tasks. It is no part of AssessRollout, by which revisions fail: a rollback would not bring a node back.
func AssessFences(v Input, o meta.Object) (worst Assessment) {
	workload := o
	if o.Key().Kind == v1.ClusterKind.Name {
		workload = nil
	}
	v.eachTaskOf(o, func(t *v1.Task) {
		if a := v.assessFence(workload, t); a.Health > worst.Health {
			worst = a.Prefixed(t.Metadata.Name + " ")
		}
	})
	return worst
}

// eachTaskOf includes deleted tasks: one on a node that is cut off runs on.
func (v *Input) eachTaskOf(o meta.Object, visit func(*v1.Task)) {
	ofService := func(service string, owner meta.Object) {
		v.Snapshot.Where(v1.TaskKind.Name, v1.ByService, service, func(t meta.Object) {
			if t.Meta().Owner.UID == owner.Meta().UID {
				visit(t.(*v1.Task))
			}
		})
	}
	switch name := o.Key().Name; o.(type) {
	case *v1.Service:
		ofService(name, o)
	case *v1.Job:
		ofService(v1.JobService(name), o)
	case *v1.CronJob:
		v.Snapshot.Where(v1.JobKind.Name, v1.ByCronJob, name, func(j meta.Object) { ofService(v1.JobService(j.Key().Name), j) })
	case *v1.Cluster:
		for _, t := range ObjectsOf[v1.Task](v) {
			visit(t)
		}
	}
}

// assessFence compares a task with its workload, which may be nil, and with the report of its node. The message continues
// the task's name. A task that can get around its fence is Healthy, and only gets a warning from package why.
func (v *Input) assessFence(workload meta.Object, t *v1.Task) Assessment {
	n, cluster := v.NodeOf(t), Get[v1.Cluster](v, v1.ClusterName)
	if n == nil || t.Status.Phase.Terminal() {
		return Assessment{}
	}
	gap := fence.NoGap
	if workload != nil && !fence.Own(t).Equal(fence.Due(workload, t)) {
		gap = fence.Pending
	} else if cluster != nil && (t.Status.Fence != "" || !fence.Of(&cluster.Spec, t).IsZero()) {
		gap = fence.GapOf(&cluster.Spec, t, n).Kind
	}
	node := n.Metadata.Name
	switch {
	case gap != fence.Pending:
		return Assessment{}
	case n.Status.State == v1.NodeDown:
		return assessed(Degraded, ReasonFenceGap, "may still run with an earlier fence on node %s, which is down", node).because(n.Key())
	}
	for _, e := range slices.Backward(v.EventsAbout(t.Key())) {
		if e.Spec.Reason == fence.ReasonNotInForce {
			return assessed(Degraded, ReasonFenceGap, "is on node %s; %s", node, e.Status.Message).because(t.Key())
		}
	}
	return assessed(Progressing, ReasonFencePending, "waits for node %s to enforce its fence", node).because(t.Key())
}

// AnnotationFenceLifted is set on a Trial whose rollback lets tasks reach more.
const AnnotationFenceLifted = "warren.io/fence-lifted"

// liftedNotice is how long the end of a trial that has lifted a fence counts as a failure.
const liftedNotice = time.Hour

// AssessTrial says whether a trial has lately gone back and taken a fence along. A Trial has no health of its own, so
// only notifications ask.
func AssessTrial(v Input, t *v1.Trial) Assessment {
	hasLifted := t.Status.Phase == v1.TrialTakenBack && t.Metadata.Annotations[AnnotationFenceLifted] != ""
	if !hasLifted || !v.within(t.Status.Ended, liftedNotice) {
		return Assessment{}
	}
	a := assessed(Degraded, ReasonFenceLifted, "%s", t.Status.Message).in(v1.TopicRollout).because(t.Key()).since(t.Status.Ended)
	a.Revision = strconv.FormatInt(t.Metadata.UID, 10)
	return a
}
