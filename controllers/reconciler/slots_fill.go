package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// replicas are the slots that a service should have. All tasks are created through them.
type replicas struct {
	*target
	plan    *plan
	slots   *slots
	wanted  []slot // in order
	builder taskBuilder

	count     int64 // of the newest task, including planned ones
	resolving bool  // see awaitsDigest
	ceiling   ceiling
}

// filled are replicas after their repair. An update takes only these, so that repairs get the room in a commit first.
type filled struct{ replicas *replicas }

// scale determines the wanted slots, and removes the tasks of all others.
func scale(p *plan, sl *slots, data slotData) *replicas {
	sl.removeDetached(p)
	rs := &replicas{
		target: sl.target, plan: p, slots: sl, wanted: sl.wantedSlots(),
		builder: taskBuilder{target: sl.target, data: data, preemptors: preemptorsOf(sl.all)},
		count:   sl.lastCount, resolving: sl.resolvesImage(),
	}
	sl.removeUnwanted(p, rs.wanted)
	if v1.IsStopped(sl.stored) {
		sl.setAside(p)
		rs.wanted = nil
	}
	return rs
}

// fill creates tasks for empty slots, and replaces those that cannot stay where they are.
func (rs *replicas) fill() filled {
	for _, s := range rs.wanted {
		rs.fillSlot(s)
	}
	return filled{rs}
}

// fillSlot does what is most urgent for a slot. Outdated tasks are left to the update.
func (rs *replicas) fillSlot(s slot) {
	t := rs.slots.holder[s]
	switch {
	case t == nil:
		rs.create(s, rs.whyEmpty(s))
	case rs.holdsUpVolume(rs.plan, t): // its volume is to be worked on, but it has work of its own
	case rs.whyVolumeStops(t) != "":
		rs.moveToVolume(s, t, rs.stopForVolume(t))
	case rs.dependencies.oneShot && !rs.outdated(t) && undoneIn(rs.tx, rs.svc, t) != "":
		rs.replace(s, happened("volume %s has got data from before %s", undoneIn(rs.tx, rs.svc, t), t.Metadata.Name))
	case rs.staysEnded(t):
	case rs.lost(t) && s.node == "": // the slot of a global service cannot go elsewhere
		rs.replaceLost(s, t)
	case rs.whyCannotResume(rs.plan, t) != "":
		rs.replace(s, asked("%s", rs.whyCannotResume(rs.plan, t)))
	case rs.isOver(t) && t.Status.Phase != v1.TaskComplete:
		rs.retry(s, t)
	case rs.slots.failsWithDisk(s, t):
		rs.standInOrReplace(s, t)
	case rs.lacksImageVolumes(t):
		rs.replaceUnstarted(s, t, happened("the image declares a volume at %s", strings.Join(t.Status.Unmounted, " and ")))
	case rs.isMisnamed(t):
		rs.replaceUnstarted(s, t, happened("the data of %s was written under another host name", t.Metadata.Name))
	case rs.mustMove(t): // a drain, or a constraint that no longer holds
		rs.move(s, t)
	case rs.cannotPull(s, t):
		rs.retryOnOtherNode(s, t)
	case !rs.slots.rebalancing && rs.slots.leaving[s] == nil && rs.destination(t) != "":
		rs.startRebalance(s, t)
	}
}

func (o *observed) whyEmpty(s slot) cause {
	if s.node != "" {
		return asked("service %s runs one task on every node, and %s had none", o.svc.Metadata.Name, s.node)
	}
	return asked("service %s wants %s, and slot %d was empty",
		o.svc.Metadata.Name, count(*o.svc.Spec.Replicas, "replica"), s.number)
}

// replace removes the task of a slot and creates its successor in the same commit.
// It reports whether that is possible now.
func (rs *replicas) replace(s slot, why cause) bool {
	old := rs.slots.holder[s]
	if !rs.plan.mayStop(old, why) {
		return false
	}
	if rs.image.Digest == "" && !rs.outdated(old) { // it was the task to resolve the image
		rs.resolving = false
	}
	if rs.plan.writesLeft < 2 || !rs.create(s, why) {
		return false
	}
	rs.plan.removeTask(old, why)
	return true
}

// create makes a new task the holder of a slot, and reports whether that is possible now.
func (rs *replicas) create(s slot, why cause) bool {
	p := rs.plan
	if rs.lacksOwner() {
		p.explain(nil, "its tasks wait until a task of service %s has a node, since they share its %s",
			rs.svc.Spec.NamespaceOwner(), sharedPart(&rs.svc.Spec.TaskTemplate))
		return false
	}
	if rs.earlierServiceRemains() {
		p.explain(nil, "its tasks wait until the clients of the deleted service of that name have stopped")
		return false
	}
	volumes, ok := rs.builder.newVolumes(p, s)
	if !ok || !rs.fitsCeiling(s) {
		return false
	}
	// An old migration must not run again on newer data. Its task is created as complete, and needs no image.
	completed := rs.returnsToCompletedRun() || rs.slots.undoesTriedRun(s) || rs.revertsUnfinishedRun(p, s)
	if rs.awaitsDigest() && !completed {
		p.explain(nil, "the other tasks wait for the first one, which resolves the image")
		return false
	}
	if p.writesLeft <= len(volumes) {
		p.explain(nil, "the other tasks are created with the next commit")
		return false
	}
	rs.ceiling.room.Take(s.number, s.node)
	rs.resolving = true
	rs.count++
	t := rs.builder.newTask(s, rs.count)
	if completed {
		t.Status = notRunAgain(rs.now)
	}
	p.createTask(t, volumes, why)
	rs.slots.holder[s] = t
	return true
}

// awaitsDigest reports whether one task is finding out what the tag means. No other is created meanwhile.
func (rs *replicas) awaitsDigest() bool { return rs.image.Digest == "" && rs.resolving }

// resolvesImage reports whether the digest is unknown, and an existing task can be expected to report it.
func (sl *slots) resolvesImage() bool {
	mayReport := func(t *v1.Task) bool {
		hasWrongPlatform := t.Status.Phase == v1.TaskRejected && len(t.Status.Platforms) > 0
		return !sl.outdated(t) && !sl.lost(t) && !hasWrongPlatform
	}
	getsNode := func(t *v1.Task) bool {
		if sl.onFaultyDisk(t) || sl.standIns[slotOf(t)] == t || sl.outdated(t) {
			return false
		}
		return t.Spec.Node != "" || !sl.waitsForWriter(t) && !sl.awaitsNodeOrRoom(t)
	}
	return sl.image.Digest == "" && slices.ContainsFunc(sl.live, mayReport) && slices.ContainsFunc(sl.live, getsNode)
}

// earlierServiceRemains reports whether a deleted service of the same name still serves clients that are stopping.
// The name leads to that one, so new tasks have to wait, and with them their clients.
func (o *observed) earlierServiceRemains() bool {
	return slices.ContainsFunc(o.all, func(t *v1.Task) bool {
		isOrphan := t.Metadata.Owner.UID != o.svc.Metadata.UID && t.Metadata.Deleted.IsZero()
		return isOrphan && dependencies.StopDelay(o.tx, t) > 0
	})
}

// retry replaces a task that its agent has given up, with the longest delay of its restart policy. A task whose
// node did not support the platform of the image is replaced at once, since the platforms are known now.
func (rs *replicas) retry(s slot, t *v1.Task) {
	if rs.outdated(t) || t.Status.Phase == v1.TaskFailed && t.Spec.Restart.Policy == v1.RestartNever {
		return
	}
	most := time.Duration(*t.Spec.Restart.MaxDelay)
	wait := t.Status.FinishedAt.Add(most).Sub(rs.now)
	if rs.up != nil && (wait <= 0 || wait > most) { // by another clock
		wait = most - rs.up.of(t, rs.now)
	}
	if t.Status.Reason == v1.ReasonPlatformMismatch && len(t.Spec.Platforms) == 0 && len(rs.image.Platforms) > 0 {
		wait = 0
	}
	hasFilledEmptyDir := t.Status.Phase == v1.TaskRejected && t.Status.Reason == v1.ReasonDiskLimit
	if hasFilledEmptyDir { // a new task gets an empty one
		wait = t.Metadata.Created.Add(time.Duration(*t.Spec.Restart.Window)).Sub(rs.now)
	}
	if wait > most {
		wait = 0 // an end in the future is by a wrong clock
	}
	if wait > 0 {
		rs.plan.explain(t, "it is replaced in %s", wait.Round(time.Second))
		rs.plan.requeueAfter(wait)
		return
	}
	if rs.replace(s, happened("%s was given up: %s", t.Metadata.Name, cmp.Or(t.Status.Message, t.Status.Reason))) {
		rs.plan.warn("TaskReplaced", "%s failed permanently (%s) and is being replaced", t.Metadata.Name, t.Status.Reason)
	}
}

// replaceUnstarted replaces a task that has not started. If it was to succeed another task, the update or the move
// creates a successor again.
func (rs *replicas) replaceUnstarted(s slot, t *v1.Task, why cause) {
	if old := rs.slots.leaving[s]; old == nil {
		rs.replace(s, why)
	} else if rs.plan.writesLeft > 0 {
		rs.plan.removeTask(t, why)
		rs.slots.holder[s] = old
		delete(rs.slots.leaving, s)
	}
}

// wantedSlots returns the desired slots in order.
func (sl *slots) wantedSlots() []slot {
	if policy.IsScaledToZero(sl.svc) {
		return nil
	}
	var out []slot
	if sl.svc.Spec.Mode == v1.Global {
		for _, n := range sl.nodes {
			if !sl.runsOn(n) {
				continue
			}
			out = append(out, slot{node: n.Metadata.Name})
		}
		return out
	}
	for i := range *sl.svc.Spec.Replicas {
		out = append(out, slot{number: i + 1})
	}
	return out
}

// runsOn reports whether a global service has a slot on a node. A cordoned node keeps its task, but gets no new one.
func (sl *slots) runsOn(n *v1.Node) bool {
	isCordoned := n.Spec.Unschedulable && sl.holder[slot{node: n.Metadata.Name}] == nil
	return n.Spec.Drain == "" && sl.placement.unfit[n.Metadata.Name] == "" && !isCordoned
}

// removeUnwanted removes the tasks of slots that are not wanted any more, the highest first.
func (sl *slots) removeUnwanted(p *plan, wanted []slot) {
	keep := map[slot]bool{}
	for _, s := range wanted {
		keep[s] = true
	}
	var gone []slot
	for s := range sl.holder {
		if !keep[s] {
			gone = append(gone, s)
		}
	}
	slices.SortFunc(gone, func(a, b slot) int { return cmp.Or(cmp.Compare(b.number, a.number), cmp.Compare(a.node, b.node)) })
	before := len(p.remove)
	for _, s := range gone {
		p.removeTask(sl.holder[s], sl.whyUnwanted(s))
		if t := sl.leaving[s]; t != nil {
			p.removeTask(t, sl.whyUnwanted(s))
		}
		delete(sl.holder, s)
		delete(sl.leaving, s)
	}
	p.reportScaledDown(p.remove[before:])
}

func (o *observed) describeUnwanted(s slot) cause {
	switch {
	case o.svc.Spec.Mode == v1.Global && policy.IsScaledToZero(o.svc):
		return asked("service %s is stopped", o.svc.Metadata.Name)
	case s.node != "" && o.svc.Spec.Mode == v1.Global && o.drain(s.node) != "":
		return asked("node %s is drained", s.node)
	case s.node != "" && o.svc.Spec.Mode == v1.Global && o.placement.unfit[s.node] != "":
		return asked("%s", o.placement.unfit[s.node])
	case s.node != "" && o.svc.Spec.Mode == v1.Global:
		return happened("node %s is gone", s.node)
	case o.svc.Spec.Mode == v1.Global:
		return asked("service %s runs one task on every node now", o.svc.Metadata.Name)
	case s.node != "":
		return asked("service %s has a number of replicas now", o.svc.Metadata.Name)
	}
	return asked("service %s wants %s", o.svc.Metadata.Name, count(*o.svc.Spec.Replicas, "replica"))
}

// reportScaledDown names the removed tasks in an event: the tasks themselves are gone when people ask.
func (p *plan) reportScaledDown(gone []*v1.Task) {
	var names []string
	for _, t := range gone {
		if len(names) == 3 && len(gone) > 4 {
			names = append(names, fmt.Sprintf("%d more", len(gone)-3))
			break
		}
		names = append(names, t.Metadata.Name)
	}
	if len(names) > 0 {
		p.event("ScaledDown", "removed %s: %s", strings.Join(names, ", "), p.causes[gone[0].Metadata.Name].text)
	}
}

// removeDetached removes the tasks whose shared namespaces are going, and pending tasks that wait for the wrong
// node. Their slots are filled again like any other.
func (sl *slots) removeDetached(p *plan) {
	exists := func(name string) bool {
		t, ok := control.Get[v1.Task](sl.tx, name)
		return ok && t.Metadata.Deleted.IsZero()
	}
	for _, t := range sl.live {
		s, done := slotOf(t), sl.isOver(t) && t.Status.Phase != v1.TaskRejected
		var why cause
		pinned := t.Metadata.Annotations[v1.AnnotationSharedNetworkNode]
		awaitsAnchor := t.Spec.NetworkTask == "" && t.Spec.Node == "" && pinned != ""
		switch {
		case sl.holder[s] != t && sl.leaving[s] != t, done, p.writesLeft == 0:
			continue
		case t.Spec.NetworkTask != "" && !exists(t.Spec.NetworkTask):
			why = happened("%s, whose %s it shared, is gone", t.Spec.NetworkTask, sharedPart(&t.Spec.TaskTemplate)).atOnce()
		case awaitsAnchor && pinned != sl.sharedNode(s):
			why = happened("it no longer needs to run on node %s", pinned)
		default:
			continue
		}
		p.removeTask(t, why)
		if sl.holder[s] == t {
			delete(sl.holder, s)
			if old := sl.leaving[s]; old != nil {
				sl.holder[s] = old
			}
		}
		delete(sl.leaving, s)
	}
}

// removePreempted removes the tasks whose room the scheduler has given to others. They stop as on a scale-down, and
// their slots are filled like any empty one.
func (o *observed) removePreempted(p *plan) {
	for _, t := range o.all {
		by := t.Status.DisplacedBy
		if by == "" || t.Metadata.Owner.UID != o.svc.Metadata.UID || !t.Metadata.Deleted.IsZero() || p.writesLeft <= 0 {
			continue
		}
		p.warn(v1.ReasonPreempted, "%s is stopped to make room for %s on node %s", t.Metadata.Name, by, t.Spec.Node)
		p.removeTask(t, happened("it has to make room for %s", by).atOnce())
	}
}

// stopPrunedMigrations lets a site without an operator end a migration whose service was pruned.
func (o *observed) stopPrunedMigrations(p *plan) {
	for _, t := range o.all {
		if policy.IsScaledToZero(o.svc) && policy.IsMigrating(t) && t.Metadata.Owner.UID != o.svc.Metadata.UID {
			p.removeTask(t, asked("service %s has no replicas", o.svc.Metadata.Name).atOnce())
		}
	}
}
