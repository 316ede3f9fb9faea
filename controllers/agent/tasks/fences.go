package tasks

import (
	"context"
	"errors"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/fence"
)

// fenceRetry is the wait after the machine could not set a fence.
const fenceRetry = time.Second

// fences is what one run of the controller has asked of the machine, and what has come of it.
type fences struct {
	cluster  *v1.ClusterSpec
	all      []*v1.Task
	wanted   map[string]fence.Fence // by the task that owns the network namespace; nil if nothing was asked
	failed   map[string]error       // likewise
	isolated *fence.Isolated        // set in a rehearsal
	isSilent bool                   // the machine has no fences, so none is reported
}

// setFences gives the machine the fence of every network namespace.
func (c *Controller) setFences(ctx context.Context, tx *control.Tx, all []*v1.Task) *fences {
	f := &fences{all: all, isSilent: c.Fences == nil}
	if isolated, ok := c.Fences.(fence.Isolated); ok {
		f.isolated = &isolated
	}
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if c.Fences == nil || !ok { // without the Cluster, every closed range would seem to be open
		return f
	}
	guests := map[string][]*v1.Task{}
	for _, t := range all {
		if owner := networkOwner(t, all); owner != t.Metadata.Name && !t.Status.Phase.Terminal() {
			guests[owner] = append(guests[owner], t)
		}
	}
	node, _ := control.Get[v1.Node](tx, c.Node)
	f.cluster, f.wanted = &cluster.Spec, make(map[string]fence.Fence, len(all))
	for _, t := range all {
		if name := t.Metadata.Name; networkOwner(t, all) == name {
			f.wanted[name] = fence.Of(f.cluster, t, guests[name]...).WithHosts(fence.HostsOf(t, node))
		}
	}
	f.failed = c.Fences.SetFences(ctx, f.wanted)
	if len(f.failed) > 0 {
		tx.RequeueAfter(fenceRetry)
	}
	c.warnOfFences(tx, f)
	return f
}

// warnOfFences records one event for each fence that begins to fail, so that the retries write nothing.
func (c *Controller) warnOfFences(tx *control.Tx, f *fences) {
	warned := map[string]bool{}
	for _, t := range f.all {
		name := t.Metadata.Name
		if err := f.failure(name); err != nil {
			if warned[name] = true; !c.failedFences[name] {
				tx.Warn(t, fence.ReasonNotInForce, "its node cannot enforce its fence: %v", err)
			}
		}
	}
	c.failedFences = warned
}

// failure returns why the fence of a namespace is not in force, unless the machine is only starting.
func (f *fences) failure(owner string) error {
	if err := f.failed[owner]; !errors.Is(err, host.ErrNotReady) {
		return err
	}
	return nil
}

// networkOwner returns the name of the task in whose network namespace t is, or "" for that of the node.
func networkOwner(t *v1.Task, all []*v1.Task) string {
	switch {
	case t.Spec.HostNetwork:
		return ""
	case t.Spec.Debug != nil:
		if target := namespaceOwner(t, all); target != nil && target.Spec.NetworkOf != "" {
			return target.Spec.NetworkTask
		}
		return t.Spec.NetworkTask
	case t.Spec.NetworkOf != "":
		return t.Spec.NetworkTask
	}
	return t.Metadata.Name
}

// admit keeps a task from starting outside its fence.
func (f *fences) admit(t *v1.Task, s *host.State, d *decision) {
	if !d.wanted || d.status.Phase.Terminal() {
		return
	}
	why := ""
	if field := fence.Own(t).Obstacle(&t.Spec.TaskTemplate); field != "" {
		why = "does not start, since its template has " + field + ", with which its fence cannot be enforced"
	} else if f.isolated != nil && f.isolated.Leak(t) != "" {
		why = "does not start in a rehearsal, since it would reach the real site through " + f.isolated.Leak(t)
	} else if owner := networkOwner(t, f.all); f.failure(owner) != nil && (f.isolated != nil || !f.wanted[owner].IsZero()) {
		why = "waits until its node can enforce its fence: " + f.failure(owner).Error()
	}
	d.forbidden = d.forbidden || why != ""
	if attemptOf(s) > 0 && d.want.Attempt <= s.Attempt { // no start is due
		return
	}
	if why != "" {
		d.hold(s, fence.ReasonNotInForce, why)
	} else if d.status.Reason == fence.ReasonNotInForce {
		d.status.Reason, d.status.Message = "", ""
	}
}

// statusOf returns status.fence of a task, which has had a value so far.
func (f *fences) statusOf(t *v1.Task, old string) string {
	owner := networkOwner(t, f.all)
	_, wasSet := f.wanted[owner]
	debugsNode := owner == "" && t.Spec.Debug != nil // it is privileged, which fence.GapOf names once there is a report
	switch {
	case f.isSilent, t.Spec.HostNetwork:
		return ""
	case f.wanted == nil, t.Status.Phase.Terminal():
		return old
	case t.Spec.NetworkOf != "" && !fence.Own(t).IsZero(): // the namespace has the fence of its owner, and not this one
		return old
	case debugsNode, wasSet && f.failed[owner] == nil:
		return fence.Of(f.cluster, t).Digest()
	}
	return old
}
