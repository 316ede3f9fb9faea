package reconciler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/policy/imagechoice"
)

// move creates a successor for a task that has to leave its node. A ready task stays until its successor is ready
// or, if they must not overlap, until there is room for it. Only one task of the service moves at a time.
func (rs *replicas) move(s slot, t *v1.Task) {
	why, reason := rs.whyMoves(t)
	switch {
	case !t.Status.Ready || rs.drain(t.Spec.Node) == v1.DrainForce:
		if rs.replace(s, asked("%s", why)) {
			rs.plan.event(reason, "%s is replaced: %s", t.Metadata.Name, why)
		}
	case len(rs.slots.leaving) > 0 || rs.stopsFirst(t) && rs.slots.anotherStarts():
		rs.plan.explain(t, "%s; another task of the service goes first", why)
	case rs.create(s, asked("%s", why)):
		rs.plan.event(reason, "%s gets a successor: %s", t.Metadata.Name, why)
		rs.slots.leaving[s] = t
	}
}

// moveToVolume replaces a task whose volume moves. The task stops even if no successor can be created yet.
func (rs *replicas) moveToVolume(s slot, t *v1.Task, why cause) {
	rs.plan.event("Moving", "%s is replaced: %s", t.Metadata.Name, why.text)
	if !rs.replace(s, why) {
		rs.plan.removeTask(t, why)
	}
}

// replaceLost replaces a task whose node is down or gone, unless its service waits for the node. It does not wait
// for nodes that are gone or drained.
func (rs *replicas) replaceLost(s slot, t *v1.Task) {
	if rs.waitsForData(rs.plan, t) || rs.waitsAtHome(s, t) || rs.waitsAtAnchor(rs.plan, t) {
		return
	}
	if n := rs.named[t.Spec.Node]; n != nil && !rs.mustMove(t) && rs.svc.Spec.NodeLoss != nil {
		if rs.waitForNode(rs.plan, t, n) {
			return
		}
	}
	rs.standInOrReplace(s, t)
}

// waitForNode reports whether the service waits for a node that is down.
func (o *observed) waitForNode(p *plan, t *v1.Task, n *v1.Node) bool {
	left, waits := placement.StandInPatience(o.svc, n, o.now)
	switch {
	case left > 0:
		p.explain(t, "node %s is down; it is replaced in %s if the node is not back", t.Spec.Node, left.Round(time.Second))
		p.requeueAfter(left)
	case waits:
		p.explain(t, "node %s is down; spec.nodeLoss of the service keeps it there", t.Spec.Node)
	}
	return waits
}

// waitsForData reports whether a task stays on a node that is down, since its data is only there.
func (o *observed) waitsForData(p *plan, t *v1.Task) bool {
	names := meta.SortedKeys(t.Spec.Volumes())
	if len(names) == 0 || o.named[t.Spec.Node] == nil || o.whyVolumeStops(t) != "" {
		return false
	}
	p.explain(t, "node %s is down, and has volume %s; the task resumes there when the node is back",
		t.Spec.Node, strings.Join(names, " and "))
	return true
}

// waitsAtHome reports whether a task stays on a node that is down, since it writes a host path there.
func (rs *replicas) waitsAtHome(s slot, t *v1.Task) bool {
	if rs.builder.home(s) != t.Spec.Node || rs.named[t.Spec.Node] == nil {
		return false
	}
	data := "host path"
	if !t.Spec.WritesHostPath() {
		data = "files"
	}
	rs.plan.explain(t, "node %s is down, and has the %s that the task writes; it resumes there when the node is back",
		t.Spec.Node, data)
	return true
}

// waitsAtAnchor reports whether a task stays on a node that is down, since its successor could run nowhere else.
func (o *observed) waitsAtAnchor(p *plan, t *v1.Task) bool {
	if t.Spec.Slot != 1 || t.Spec.Node != o.sharing.anchor {
		return false
	}
	p.explain(t, "node %s is down, and has the data of service %s, which shares the %s of the task",
		o.sharing.anchor, o.sharing.guest, o.sharing.guestShares)
	return true
}

// standIn creates a stand-in for a task that its node keeps from serving. Only the scheduler knows whether one fits.
func (rs *replicas) standIn(s slot, t *v1.Task) {
	if rs.slots.standIns[s] != nil || !rs.hasOtherNode(t) || t.Spec.NetworkTask != "" {
		rs.plan.explain(t, "%s; it stays there, since no other node can take it", rs.nodeTrouble(t))
		return
	}
	if rs.create(s, happened("%s", rs.nodeTrouble(t))) {
		placement.MarkStandIn(rs.slots.holder[s], t)
		rs.slots.standIns[s] = rs.slots.holder[s]
		rs.slots.holder[s] = t
	}
}

// followStandIn gives a slot to a stand-in when that has a node, or removes it if it is not needed any more. It
// returns false if next is no stand-in of t.
func (sl *slots) followStandIn(p *plan, s slot, t, next *v1.Task) bool {
	if placement.StandsInFor(next) != t.Metadata.Name {
		return false
	}
	hasRoom := next.Spec.Node != "" || v1.WaitsForPredecessor(next)
	switch {
	case !placement.NeedsStandIn(t, sl.named[t.Spec.Node]):
		sl.holder[s] = t
		sl.retire(p, s, next, happened("node %s can run %s again", t.Spec.Node, t.Metadata.Name))
	case hasRoom || !sl.mayAwaitNode(s, t):
		sl.holder[s] = next
		p.removeTask(t, sl.giveUp(p, t))
	case sl.outdated(next):
		sl.holder[s] = t
		sl.retire(p, s, next, asked("the template of service %s changed", sl.svc.Metadata.Name))
	default:
		sl.holder[s] = t
		sl.standIns[s] = next
	}
	return true
}

// standInOrReplace tries a stand-in for a task that could resume when its node recovers, and replaces any other at once.
func (rs *replicas) standInOrReplace(s slot, t *v1.Task) {
	staysWithPredecessor := rs.slots.leaving[s] != nil && rs.lost(rs.slots.leaving[s]) && !rs.hasOtherNode(t)
	if staysWithPredecessor || rs.slots.mayAwaitNode(s, t) {
		rs.standIn(s, t)
	} else if rs.replace(s, happened("%s", rs.nodeTrouble(t)).atOnce()) {
		rs.giveUp(rs.plan, t)
	}
}

// mayAwaitNode reports whether a task would simply continue if its node recovered now.
func (sl *slots) mayAwaitNode(s slot, t *v1.Task) bool {
	if sl.named[t.Spec.Node] == nil || sl.mustMove(t) || sl.whyVolumeStops(t) != "" {
		return false
	}
	hasFailed := sl.isOver(t) && t.Status.Phase != v1.TaskComplete
	if hasFailed || sl.leaving[s] != nil {
		return false
	}
	if sl.outdated(t) {
		return sl.lost(t) // the update decides when its turn has come
	}
	return sl.image.Digest != "" // or other slots wait for it to resolve the image
}

// giveUp records that a task is replaced because of its node, and returns the cause.
func (o *observed) giveUp(p *plan, t *v1.Task) cause {
	if o.lost(t) {
		p.warn("TaskLost", "%s is lost with node %s and is replaced", t.Metadata.Name, t.Spec.Node)
	} else {
		p.warn("TaskReplaced", "%s is replaced: %s", t.Metadata.Name, o.nodeTrouble(t))
	}
	return happened("%s", o.nodeTrouble(t)).atOnce()
}

// failsWithDisk reports whether a task does not run on a node that cannot write, and may run on another one.
func (sl *slots) failsWithDisk(s slot, t *v1.Task) bool {
	n := sl.named[t.Spec.Node]
	if !placement.FailsWithDisk(t, n) || sl.mustMove(t) || !sl.mayLeaveNode(t) {
		return false
	}
	if v1.DiskFaultOf(n).PreventsTasks() {
		return true
	}
	// The disk is only full, so its files are sound. It is the scheduler's last resort, too, and a plain replacement
	// might come right back.
	mayHaveRun := !t.Status.StartedAt.IsZero() || t.Status.Restarts > 0 || t.Status.ExitCode != nil
	hasFiles := mayHaveRun && (placement.HasData(t) || placement.KeepsRoot(sl.svc, t))
	return !hasFiles && sl.mayAwaitNode(s, t)
}

const (
	// pullRetryDelay is how long a node may fail to pull an image before another node is tried. It doubles with each
	// node: an image that no node can pull is tried less and less often, since each attempt costs a commit.
	pullRetryDelay = 10 * time.Second
	// maxTriedNodes is the number of remembered nodes. With so many, the delay is three hours.
	maxTriedNodes = 10
	// maxPullRetryDelay limits the delay if another node has the image and room for the task. imagePollInterval is how
	// often to check that, which costs no commit.
	maxPullRetryDelay = 5 * time.Minute
	imagePollInterval = time.Minute
)

// cannotPull reports whether a task waits for an image that its node cannot pull while other nodes could take it.
func (rs *replicas) cannotPull(s slot, t *v1.Task) bool {
	other := func(n *v1.Node) bool { return rs.takesFrom(n, t) }
	failsToPull := t.Status.Reason == v1.ReasonImagePull && t.Status.StartedAt.IsZero()
	if !failsToPull || rs.outdated(t) {
		return false
	}
	isTied := s.node != "" || len(t.Spec.Volumes()) > 0 || rs.builder.home(s) != ""
	// On another node, a successor begins to pull only when a predecessor that must stop first has stopped.
	if old := rs.slots.leaving[s]; old != nil && rs.stopsFirst(old) {
		other = func(n *v1.Node) bool { return rs.takesFrom(n, t) && hasAllImages(n, t) }
	}
	return !isTied && slices.ContainsFunc(rs.nodes, other)
}

// hasAllImages reports whether a node has the images of all containers of a task.
func hasAllImages(n *v1.Node, t *v1.Task) bool {
	lacks := func(image v1.Tag) bool {
		listed := cmp.Or(v1.ImageDigest(image.Image), v1.GivenDigest(t, image), v1.ImageName(image.Image))
		return !slices.Contains(n.Status.Images, listed)
	}
	return !slices.ContainsFunc(imagechoice.ImagesOf(&t.Spec.TaskTemplate), lacks)
}

// otherNodeHasImage reports whether another node has the image of a task, and room for it.
func (o *observed) otherNodeHasImage(t *v1.Task) bool {
	return slices.ContainsFunc(o.nodes, func(n *v1.Node) bool { return o.takesFrom(n, t) && v1.HasImage(n, t) && o.hasRoom(n, t) })
}

// retryOnOtherNode replaces a task whose image cannot be pulled by one that prefers another node.
func (rs *replicas) retryOnOtherNode(s slot, t *v1.Task) {
	tried := v1.TriedNodes(t)
	patience := pullRetryDelay << len(tried)
	if patience > maxPullRetryDelay && rs.otherNodeHasImage(t) {
		patience = maxPullRetryDelay
	}
	if wait := patience - rs.up.of(t, rs.now); wait > 0 {
		rs.plan.explain(t, "another node is tried in %s if this one cannot fetch the image", wait.Round(time.Second))
		rs.plan.requeueAfter(min(wait, imagePollInterval))
		return
	}
	if rs.replace(s, happened("node %s could not fetch the image: %s", t.Spec.Node, t.Status.Message)) {
		next := rs.slots.holder[s]
		rs.plan.warn("TaskReplaced", "%s is replaced: node %s cannot fetch its image, another one may have it",
			t.Metadata.Name, t.Spec.Node)
		tried = append(tried, t.Spec.Node)
		next.Metadata.Annotate(v1.AnnotationTriedNodes, strings.Join(tried[max(0, len(tried)-maxTriedNodes):], ","))
	}
}

// destination returns the node to which the balancer wants a task to move, or "". Any other reason to replace the
// task goes first.
func (want *target) destination(t *v1.Task) string {
	task, to := v1.MovingTask(want.svc)
	isScaledAway := want.svc.Spec.Replicas == nil || t.Spec.Slot > *want.svc.Spec.Replicas
	if task != t.Metadata.Name || isScaledAway || want.outdated(t) || want.mustMove(t) {
		return ""
	}
	return to
}

// startRebalance creates the successor of a task on another node. The task keeps its slot: neither an update nor
// the status of the service knows of the successor, so its failure means nothing to them.
func (rs *replicas) startRebalance(s slot, t *v1.Task) {
	to := rs.destination(t)
	if !rs.create(s, happened("%s moves to node %s, so that the tasks are spread evenly", t.Metadata.Name, to)) {
		return
	}
	next := &rs.slots.holder[s].Metadata
	next.Annotate(v1.AnnotationFollowsOn, to)
	next.Annotate(v1.AnnotationMovedFrom, t.Spec.Node)
	rs.slots.holder[s], rs.slots.rebalancing = t, true
}

// followRebalance gives a slot to the successor of a moving task when that is healthy, or removes the successor if
// the move is off. It returns false if the task cannot keep the slot meanwhile.
func (sl *slots) followRebalance(p *plan, s slot, t, next *v1.Task) bool {
	if !v1.IsMoveOf(next, t) || !worthKeeping(t) || sl.lost(t) || sl.failsWithDisk(s, t) {
		return false
	}
	sl.holder[s] = t
	to := sl.destination(t)
	if to == "" || to != next.Metadata.Annotations[v1.AnnotationFollowsOn] {
		sl.retire(p, s, next, happened("the move of %s was canceled", t.Metadata.Name))
		return true
	}
	sl.rebalancing = true
	n, st := sl.named[to], &next.Status
	mayStay := n != nil && n.Status.State == v1.NodeReady && !sl.mustMove(next)
	isUnproven := len(st.Unmounted) > 0 || !st.Ready || st.Restarts > 0
	if !mayStay || isUnproven {
		return true // the balancer decides how long to wait
	}
	if wait := sl.untilHealthy(next, max(sl.svc.Spec.MinHealthyTime(), v1.DefaultHealthyTime)); wait > 0 {
		p.requeueAfter(wait)
		return true
	}
	why := happened("%s has taken its place on node %s, so that the tasks are spread evenly", next.Metadata.Name, to)
	if p.mayStop(t, why) {
		sl.holder[s] = next
		p.removeTask(t, why)
	}
	return true
}
