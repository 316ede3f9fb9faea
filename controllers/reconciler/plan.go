package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/why"
)

// observed is the state on which a plan depends.
type observed struct {
	svc     *v1.Service
	all     []*v1.Task // all with the service's name, including those of an earlier service of that name
	nodes   []*v1.Node
	now     time.Time
	room    int // how many objects may be written
	on      func(node string) []*v1.Task
	volume  func(name string) (*v1.Volume, bool)
	service func(name string) (*v1.Service, bool)
	// restorable reports whether the Secrets and Configs of a revision are still there as they were.
	restorable func(*v1.Revision) bool
	// imageCopy may be nil.
	imageCopy func(name string) (*v1.ImageCopy, bool)
	// allVolumes is a function because only a new service needs the list. It is nil for none.
	allVolumes func() []*v1.Volume
	up         *Uptimes
	named      map[string]*v1.Node // nodes by name
	placing
	options v1.Update // see why.UpdateOptions
	// mounted are the volumes of the service and its tasks.
	mounted []*v1.Volume
	// setGoesBack is set while the set of the service recovers from a failed revision.
	setGoesBack bool
	// restoredBySet is set while the service has its template from the rollback of its set.
	restoredBySet bool
	judge         *rollback.Judge
	// imagesArrived is set if the images are there now for lack of which an update was rolled back.
	imagesArrived bool
	dependencies
}

// plan is the next step for a service. It is committed as a whole.
type plan struct {
	create, remove []*v1.Task
	volumes        []*v1.Volume // for slots without one, created with their first task
	status         v1.ServiceStatus
	after          time.Duration
	events         []control.Event
	causes         map[string]cause // by task: why it is created or removed
	doubtful       bool             // tasks of the update keep crashing
	explanations   []explanation    // about tasks that stay as they are
}

// explanation is about a task, or about the service if task is nil.
type explanation struct {
	task *v1.Task
	text string
}

// slot is a stable place in a service: a number, or a node in a global service.
type slot struct {
	number int
	node   string
}

// planner builds a plan.
type planner struct {
	observed
	plan
	hash  string
	image v1.ServiceImage
	tasks map[slot]*v1.Task // the task that holds each slot
	// leaving are outdated tasks and tasks that have to move. They run until the task that holds the slot is healthy.
	leaving    map[slot]*v1.Task
	standIns   map[slot]*v1.Task // those that wait for a node
	displacers map[slot]string   // see findDisplacers
	resolving  bool              // there is a task that resolves the image
	moving     bool              // the task that the balancer moves has a successor
	held       string            // for which updates of dependencies new tasks wait
}

// makePlan returns the next step towards the desired state.
func makePlan(w observed) plan {
	w.named = map[string]*v1.Node{}
	for _, n := range w.nodes {
		w.named[n.Metadata.Name] = n
	}
	w.placing, w.options = w.place(), why.UpdateOptions(w.svc, w.all)
	d := &planner{observed: w, hash: w.template(), tasks: map[slot]*v1.Task{}, leaving: map[slot]*v1.Task{}}
	d.standIns = map[slot]*v1.Task{}
	d.plan = plan{status: w.svc.Status, causes: map[string]cause{}}
	d.status.Inputs, d.status.Dependencies = w.inputs, w.dependsOn
	d.findDisplacers()
	d.dropPreempted()
	d.resolveImage() // assignSlots depends on it
	d.assignSlots()
	d.rememberNodes()
	d.dropStranded()
	d.inheritImageVolumes()
	d.learnImageVolumes()
	if d.resolving && d.image.Digest == "" { // a task that gets no node resolves nothing
		d.resolving = slices.ContainsFunc(d.liveTasks(), func(t *v1.Task) bool {
			if d.onFaultyDisk(t) || d.standIns[slotOf(t)] == t {
				return false
			}
			return !d.outdated(t) && (t.Spec.Node != "" || !d.spare(t) && !d.unreachable(t))
		})
	}
	wanted := d.wanted()
	d.removeUnwanted(wanted)
	if d.missing == "" && !d.waitsForJobs(wanted) && !d.waitsToBegin(wanted) {
		for _, s := range wanted {
			d.fill(s)
		}
		u := update{planner: d, wanted: wanted, how: w.options}
		u.run()
	}
	d.updateStatus(wanted)
	d.recordWaits()
	if d.missing != "" {
		d.reportMissing()
	}
	return d.plan
}

// assignSlots determines which task holds each slot. Tasks that are being deleted do not count.
func (d *planner) assignSlots() {
	for _, t := range d.all {
		d.status.Count = max(d.status.Count, countOf(t))
	}
	var slots []slot
	held := map[slot][]*v1.Task{}
	for _, t := range d.liveTasks() {
		d.up.observe(t)
		s := slotOf(t)
		if held[s] == nil {
			slots = append(slots, s)
		}
		held[s] = append(held[s], t)
	}
	for _, s := range slots {
		d.assignSlot(s, held[s])
	}
}

func (w *observed) liveTasks() []*v1.Task {
	var out []*v1.Task
	for _, t := range w.all {
		if t.Metadata.Owner.UID == w.svc.Metadata.UID && t.Metadata.Deleted.IsZero() && t.Status.DisplacedBy == "" {
			out = append(out, t)
		}
	}
	return out
}

// wanted returns the desired slots in order.
func (d *planner) wanted() []slot {
	var out []slot
	if d.svc.Spec.Mode == v1.Global {
		for _, n := range d.nodes {
			if !d.runsOn(n) {
				continue
			}
			out = append(out, slot{node: n.Metadata.Name})
		}
		return out
	}
	for i := range *d.svc.Spec.Replicas {
		out = append(out, slot{number: i + 1})
	}
	return out
}

// removeUnwanted removes the tasks of slots that are not wanted any more, the highest first.
func (d *planner) removeUnwanted(wanted []slot) {
	keep := map[slot]bool{}
	for _, s := range wanted {
		keep[s] = true
	}
	var gone []slot
	for s := range d.tasks {
		if !keep[s] {
			gone = append(gone, s)
		}
	}
	slices.SortFunc(gone, func(a, b slot) int { return cmp.Or(cmp.Compare(b.number, a.number), cmp.Compare(a.node, b.node)) })
	before := len(d.remove)
	for _, s := range gone {
		d.drop(d.tasks[s], d.surplus(s))
		if t := d.leaving[s]; t != nil {
			d.drop(t, d.surplus(s))
		}
		delete(d.tasks, s)
		delete(d.leaving, s)
	}
	d.reportScaledDown(d.remove[before:])
}

// fill creates a task for an empty slot, and replaces tasks that are lost or have failed.
func (d *planner) fill(s slot) {
	t := d.tasks[s]
	switch {
	case t == nil:
		d.make(s, d.vacant(s))
	case d.displaced(t) != "":
		d.moveToVolume(s, t, d.displaced(t))
	case d.lost(t) && s.node == "":
		d.replaceLost(s, t)
	case t.Status.Phase == v1.TaskFailed || t.Status.Phase == v1.TaskRejected:
		d.retry(s, t)
	case d.failsWithDisk(s, t):
		d.runElsewhere(s, t)
	case lacksImageVolumes(t):
		d.giveImageVolumes(s, t)
	case d.mustMove(t):
		d.move(s, t)
	case d.cannotPull(s, t):
		d.retryOnOtherNode(s, t)
	case !d.moving && d.leaving[s] == nil && d.destination(t) != "":
		d.startMove(s, t)
	}
}

// lost reports whether the node of a task is down or gone. This is not stored: it follows from the node.
func (w *observed) lost(t *v1.Task) bool {
	n := w.named[t.Spec.Node]
	return t.Spec.Node != "" && (n == nil || n.Status.State == v1.NodeDown)
}

// overdue reports whether the node of a task is given more time to return, so that the status of the task is outdated.
func (w *observed) overdue(t *v1.Task) bool {
	n := w.named[t.Spec.Node]
	return n != nil && v1.IsOverdue(n)
}

// retry replaces a task that its agent has given up, with the longest delay of its restart policy. A task whose node did not support
// the platform of the image is replaced at once, since the platforms are known now.
func (d *planner) retry(s slot, t *v1.Task) {
	if d.outdated(t) || t.Status.Phase == v1.TaskFailed && t.Spec.Restart.Policy == v1.RestartNever {
		return
	}
	most := time.Duration(*t.Spec.Restart.MaxDelay)
	wait := t.Status.FinishedAt.Add(most).Sub(d.now)
	if d.up != nil && (wait <= 0 || wait > most) { // by another clock
		wait = most - d.up.of(t, d.now)
	}
	if t.Status.Reason == v1.ReasonPlatformMismatch && len(t.Spec.Platforms) == 0 && len(d.image.Platforms) > 0 {
		wait = 0
	}
	if t.Status.Phase == v1.TaskRejected && t.Status.Reason == v1.ReasonDiskLimit { // it has filled an emptyDir, which a new task has not
		wait = t.Metadata.Created.Add(time.Duration(*t.Spec.Restart.Window)).Sub(d.now)
	}
	if wait > most {
		wait = 0 // an end in the future is by a wrong clock
	}
	if wait > 0 {
		d.explain(t, "it is replaced in %s", wait.Round(time.Second))
		d.requeueAfter(wait)
		return
	}
	d.event(true, "TaskReplaced", "%s failed permanently (%s) and is being replaced", t.Metadata.Name, t.Status.Reason)
	d.replace(s, happened("%s was given up: %s", t.Metadata.Name, cmp.Or(t.Status.Message, t.Status.Reason)))
}

func (d *planner) outdated(t *v1.Task) bool {
	if d.predatesRestart(t) {
		return true
	}
	return t.Spec.TemplateHash != d.hash || d.hasOtherImage(t) || d.trial.rolledBack(t) || d.predatesDependency(t) || d.failedInRollback(t)
}

// hasOtherImage reports whether a task has another digest than its service. This happens if the first task was on a node that fell silent, and the
// tag moved before a second task resolved it, or if the registry has deleted the image before any task got it.
func (d *planner) hasOtherImage(t *v1.Task) bool {
	digest := cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest)
	return digest != "" && d.image.Digest != "" && digest != d.image.Digest
}

// replace removes the task of a slot and creates its successor in the same commit.
func (d *planner) replace(s slot, why cause) {
	old := d.tasks[s]
	if d.image.Digest == "" && !d.outdated(old) { // it was the task to resolve the image
		d.resolving = false
	}
	if d.room >= 2 && d.make(s, why) {
		d.drop(old, why)
	}
}

func (d *planner) drop(t *v1.Task, why cause) {
	if d.room > 0 {
		d.room--
		d.remove = append(d.remove, t)
		d.causes[t.Metadata.Name] = why
	}
}

// make creates the next task of a slot. Until the digest of the image is known, only one task is created, which resolves it.
func (d *planner) make(s slot, why cause) bool {
	if d.lacksOwner() {
		d.explain(nil, "its tasks wait until a task of service %s has a node, since they share its %s",
			d.svc.Spec.NamespaceOwner(), sharedPart(&d.svc.Spec.TaskTemplate))
		return false
	}
	if d.earlierServiceRemains() {
		d.explain(nil, "its tasks wait until the clients of the deleted service of that name have stopped")
		return false
	}
	volumes, ok := d.newImageVolumes(s)
	if !ok {
		return false
	}
	volumes = slices.Concat(volumes, d.ownVolumes(s), d.newAnonymousVolumes(s))
	completed := d.returnsToCompletedRun() || d.undoesTriedRun(s)
	awaitsDigest := d.image.Digest == "" && d.resolving && !completed
	if d.room <= len(volumes) || awaitsDigest {
		d.explain(nil, "the other tasks wait for the first one, which resolves the image")
		return false
	}
	d.room -= 1 + len(volumes)
	d.volumes = append(d.volumes, volumes...)
	d.resolving = true
	d.status.Count++
	t := d.newTask(s)
	if completed {
		t.Status = notRunAgain(d.now)
	}
	d.create = append(d.create, t)
	d.tasks[s] = t
	d.causes[t.Metadata.Name] = why
	return true
}

func (p *plan) requeueAfter(after time.Duration) {
	if p.after == 0 || after < p.after {
		p.after = after
	}
}

func (p *plan) event(warning bool, reason, format string, args ...any) {
	p.events = append(p.events, control.Event{Warning: warning, Reason: reason, Message: fmt.Sprintf(format, args...)})
}

// isReady reports whether a task, which may be nil, is known to be ready.
func (d *planner) isReady(t *v1.Task) bool {
	return t != nil && t.Status.Ready && !d.lost(t) && !d.overdue(t)
}

// mayServe reports whether a task of a service was ready when its node last reported, and that node is not down. Unlike
// status.ready, this does not change during a short absence. The removed tasks do not count.
func mayServe(tx *control.Tx, svc *v1.Service, removed ...*v1.Task) bool {
	return slices.ContainsFunc(liveTasksOf(tx, svc), func(t *v1.Task) bool {
		n, ok := control.Get[v1.Node](tx, t.Spec.Node)
		nodeIsUp := ok && n.Status.State != v1.NodeDown
		return t.Status.Ready && nodeIsUp && !slices.Contains(removed, t)
	})
}

// isAvailable reports whether a task, which may be nil, is ready and serves. The assessment is asked only in doubt, so
// that the reconciles of healthy services can share a commit.
func (d *planner) isAvailable(t *v1.Task) bool {
	if !d.isReady(t) {
		return false
	}
	n := d.named[t.Spec.Node]
	nodeWasAway := n != nil && !t.Status.StartedAt.IsZero() && stateSince(n).After(t.Status.StartedAt)
	wasAvailable := d.svc.Status.Conditions.Find(v1.ConditionAvailable).Status == meta.True
	inDoubt := t.Status.Failures > 0 || !wasAvailable && (nodeWasAway || t.Status.Restarts > 0)
	if !inDoubt || why.TaskServes(why.InputOf(d.judge.Tx), d.svc, t) {
		return true
	}
	d.requeueAfter(time.Second)
	return false
}

// updateStatus sets the numbers and conditions as they are after this plan.
func (d *planner) updateStatus(wanted []slot) {
	st := &d.status
	st.ObservedGeneration, st.Image = d.svc.Metadata.Generation, d.image
	st.Desired, st.Tasks, st.Updated, st.Ready = len(wanted), len(d.tasks)+len(d.leaving), 0, 0
	var completedBefore, serving int
	st.Unready, st.Completed, completedBefore = d.countUnready()
	for s, t := range d.tasks {
		if !d.outdated(t) && (d.leaving[s] == nil || !d.outdated(d.leaving[s])) {
			st.Updated++
		}
		if d.isReady(t) || d.isReady(d.leaving[s]) {
			st.Ready++
		}
		if d.isAvailable(t) || d.isAvailable(d.leaving[s]) {
			serving++
		}
	}
	available := meta.Condition{Type: v1.ConditionAvailable, Status: meta.True, Reason: "AllReady", Message: "all tasks run"}
	if serving < st.Desired {
		available.Status, available.Reason = meta.False, "NotReady"
		available.Message = fmt.Sprintf("%d of %d tasks run", serving, st.Desired)
	}
	if d.job {
		available = jobCondition(st.Completed, st.Desired)
	}
	updated := meta.Condition{Type: v1.ConditionUpdated, Status: meta.True, Reason: "AllUpdated", Message: "all tasks have the current template"}
	if st.Updated < st.Desired {
		updated.Status, updated.Reason = meta.False, "Updating"
		updated.Message = fmt.Sprintf("%d of %d tasks have the current template%s", st.Updated, st.Desired, d.blockedBy(wanted))
	}
	if d.held != "" {
		updated.Status, updated.Reason, updated.Message = meta.False, v1.ReasonDependency, d.held
		st.Completed += completedBefore // or tasks that replace lost ones would wait as well
	}
	st.Conditions = st.Conditions.With(available, d.now).With(updated, d.now)
}

// countUnready counts the running tasks that are not ready, and the current and the outdated tasks that have succeeded.
func (d *planner) countUnready() (unready, completed, outdated int) {
	for _, t := range d.tasks {
		switch done := t.Status.Phase == v1.TaskComplete; {
		case done && d.outdated(t):
			outdated++
		case done:
			completed++
		case t.Status.PID != 0 && !t.Status.Ready && !d.lost(t) && !d.overdue(t):
			unready++
		}
	}
	return unready, completed, outdated
}
