package scheduler

import (
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/composename"
)

func hasVolumes(t *v1.Task, n *nodeInfo) bool {
	return len(t.Spec.Volumes()) == 0 || volumeProblem(t, n) == ""
}

// volumeProblem returns why a task cannot run on the node because of a volume, or "".
func volumeProblem(t *v1.Task, n *nodeInfo) string {
	all := t.Spec.Volumes()
	for _, name := range meta.SortedKeys(all) {
		switch v := n.volumes[name]; {
		case v == nil || !v.Metadata.Deleted.IsZero():
			return "cannot have volume " + name + ", which does not exist"
		case v1.MoveStopsTasks(v.Volume), policy.AwaitsTakeover(t, v.Volume):
			return fmt.Sprintf("cannot have volume %s, which is on its way to node %s", name, v.Status.Move.To)
		case v.Blocked != "":
			return fmt.Sprintf("cannot have volume %s, which %s", name, v.Blocked)
		case v.Node != "" && v.Node != n.name:
			return fmt.Sprintf("does not have volume %s, which is on node %s", name, v.Node)
		case n.writer(t, name) != "":
			return fmt.Sprintf("has task %s, which writes volume %s: only one task at a time may", n.writer(t, name), name)
		}
	}
	return ""
}

// writer returns a task on the node that prevents t from writing a volume, or "". Tasks of the same slot do not:
// the node starts t when they have stopped. Of several writers it returns the oldest, for which the others wait.
func (n *nodeInfo) writer(t *v1.Task, volume string) string {
	v := n.volumes[volume]
	if v == nil || v.Spec.Access != v1.SingleWriter || !t.Spec.Volumes()[volume] {
		return ""
	}
	var oldest *v1.Task
	for _, service := range meta.SortedKeys(n.services) {
		for _, x := range n.services[service] {
			takesTurns := v1.SameSlot(x, t) || n.awaitedJobs.takeTurns(x, t)
			mayShare := composename.WritesBeside(x, t) && !v.Spec.Remote()
			isOtherWriter := x.Metadata.Name != t.Metadata.Name && x.Spec.Volumes()[volume]
			if takesTurns || mayShare || !isOtherWriter {
				continue
			}
			if oldest == nil || x.Metadata.UID < oldest.Metadata.UID {
				oldest = x
			}
		}
	}
	if oldest == nil {
		return ""
	}
	return oldest.Metadata.Name
}

// awaitedJobs are the jobs that services wait for, by service. Such a job takes turns with its service at a
// SingleWriter volume, so both get the node, and pull their images there while they wait.
type awaitedJobs map[string][]string

func jobsAwaitedBy(svc *v1.Service) []string {
	if svc == nil || svc.Status.Dependencies == nil {
		return nil
	}
	return svc.Status.Dependencies.AwaitedJobs
}

// set updates the jobs of a service, nil if it is gone, and reports whether they have changed.
func (a awaitedJobs) set(name string, svc *v1.Service) bool {
	was, now := a[name], jobsAwaitedBy(svc)
	delete(a, name)
	if len(now) > 0 {
		a[name] = now
	}
	return !slices.Equal(was, now)
}

// takeTurns reports whether one of two tasks belongs to a job for which the service of the other waits.
func (a awaitedJobs) takeTurns(x, y *v1.Task) bool {
	return slices.Contains(a[x.Spec.Service], y.Spec.Job) || slices.Contains(a[y.Spec.Service], x.Spec.Job)
}

// lender returns the task on the node that stops to give its volume to the task of a job, or nil.
func (n *nodeInfo) lender(t *v1.Task) *v1.Task {
	for _, service := range meta.SortedKeys(n.awaitedJobs) {
		for _, x := range n.services[service] {
			if n.awaitedJobs.takeTurns(x, t) && n.volumes.Excludes(t, x) {
				return x
			}
		}
	}
	return nil
}
