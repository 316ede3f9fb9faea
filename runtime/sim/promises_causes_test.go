package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// cause is something that happens to a running application: a release, a command, or a fault.
type cause struct {
	name string
	// needs are features, one of which the application must have. Without any, every application will do.
	needs  []string
	happen func(*story, *application)
}

// prepare returns the features with more of them, and with one that the cause needs. ok is false if they do not go together.
func (c *cause) prepare(fs features, more ...string) (all features, ok bool) {
	if fs, ok = fs.with(more...); !ok || len(c.needs) == 0 || slices.ContainsFunc(c.needs, fs.has) {
		return fs, ok
	}
	for _, name := range c.needs {
		if all, ok = fs.with(name); ok {
			return all, true
		}
	}
	return fs, false
}

var (
	bySource     = []string{"by git", "by kiosk", "by bundle"}
	withStandby  = []string{"automatic failover", "standby"}
	withHostPath = []string{"host path", "host path to read", "host path on all nodes"}
)

var causes = slices.Concat(commonCauses, overrideCauses, recordCauses, stackCauses)

var commonCauses = []*cause{
	{"update", nil, func(s *story, a *application) { s.release(s.withOthers(s.next(a, ""))...) }},
	{"bad update", nil, func(s *story, a *application) { s.release(s.withOthers(s.next(a, s.someBug(a)))...) }},
	{"bad neighbour in the release", nil, (*story).releaseWithBadNeighbour},
	{"late image", nil, (*story).releaseWithLateImage},
	{"changed features", nil, (*story).changeFeatures},
	{"scaling", nil, (*story).scale},
	{"mode changed", nil, (*story).changeMode},
	{"rename", nil, (*story).rename},
	{"owner updated", []string{"namespaces of another service"}, (*story).updateOwner},
	{"revert", nil, (*story).revert},
	{"pruning", nil, (*story).prune},
	{"lock", []string{"update lock"}, (*story).releaseDuringSale},
	{"window", []string{"by git"}, (*story).releaseAsWindowCloses},
	{"Cluster file", bySource, (*story).addClusterFile},
	{"trial decided", []string{"by apply"}, func(s *story, a *application) {
		s.tryRelease(a, []v1.TrialDecision{v1.TrialKeep, v1.TrialUndo}[s.rng.IntN(2)])
	}},
	{"trial expired", []string{"by apply"}, func(s *story, a *application) { s.tryRelease(a, "") }},
	{"sync", bySource, (*story).sync},
	{"suspension", []string{"by git"}, (*story).suspendSource},

	{"restart", nil, (*story).restartService},
	{"restart in place", nil, func(s *story, a *application) { s.requestRun(a, v1.RunRestart) }},
	{"stop and start", nil, func(s *story, a *application) {
		s.requestRun(a, v1.RunStop)
		s.lasts("it is stopped", s.upTo(40*time.Second), func() { s.requestRun(a, v1.RunStart) })
	}},
	{"rollout undo", nil, (*story).undoRollout},
	{"rollout steered", nil, (*story).steerRollout},
	{"task deleted", nil, (*story).deleteOwnTask},
	{"service deleted", nil, (*story).recreateService},
	{"drain", nil, func(s *story, a *application) { s.drain(a, gentle) }},
	{"forced drain", nil, func(s *story, a *application) { s.drain(a, force) }},
	{"cordon", nil, (*story).cordonAndUpdate},
	{"label removed", nil, (*story).removeLabel},
	{"node removed", nil, (*story).removeDeadNode},
	{"rebalancing", nil, (*story).unbalance},
	{"volume move", []string{"volume"}, (*story).moveVolume},
	{"volume promote", withStandby, (*story).promoteStandby},
	{"failover turned on", []string{"volume"}, (*story).turnOnFailover},
	{"volume reset", []string{"volume"}, (*story).resetVolume},
	{"volume backup", []string{"volume"}, (*story).stopForBackup},
	{"preemption", nil, (*story).preempt},
	{"eviction", nil, (*story).addLeakingNeighbour},
	{"host paths unset", withHostPath, func(s *story, _ *application) {
		s.unset("host paths", needsHostPath, func(c *v1.ClusterSpec) { c.NodeSettings[0].Set.HostPaths = nil })
	}},
	{"devices unset", []string{"device"}, func(s *story, _ *application) {
		s.unset("devices", (*v1.TaskTemplate).HasDevices, func(c *v1.ClusterSpec) { c.NodeSettings[0].Set.Devices = nil })
	}},
	{"permissions unset", []string{"host network", "privileged", "LAN address"}, func(s *story, _ *application) {
		s.unset("permissions", needsPermission, func(c *v1.ClusterSpec) { c.Allow = nil })
	}},
	{"grants unset", []string{"API socket"}, func(s *story, _ *application) {
		s.unset("grants", func(t *v1.TaskTemplate) bool { return t.APISocket }, func(c *v1.ClusterSpec) { c.APIAccess = nil })
	}},
	{"secret edited", []string{"shared secret"}, (*story).editSecret},
	{"networks changed", nil, (*story).renumber},
	{"fence changed", nil, (*story).changeFence},
	{"range closed", nil, (*story).closeRange},

	{"crash", nil, (*story).crash},
	{"failed check", nil, (*story).failChecks},
	{"container removed", nil, (*story).removeContainer},
	nodeFault("warren killed", 20*time.Second, (*Cluster).RestartAgent),
	nodeFault("warren stopped", 30*time.Second, (*Cluster).StopAgent),
	nodeFault("reboot", time.Minute, (*Cluster).Reboot),
	{"reboot window", nil, (*story).rebootInWindow},
	nodeFault("cut", 3*time.Minute, (*Cluster).Cut),
	{"cut as a task arrives", nil, (*story).cutAtArrival},
	nodeFault("mesh cut", 2*time.Minute, (*Cluster).CutMesh),
	nodeFault("flapping link", 2*time.Minute, func(w *Cluster, i int, d time.Duration) { w.Flap(i, 20*time.Second, d) }),
	nodeFault("disk fault", 3*time.Minute, func(w *Cluster, i int, d time.Duration) {
		w.FailDisk(i, diskFaults[w.rng.IntN(len(diskFaults))], d)
	}),
	{deadNode, nil, func(s *story, a *application) { s.Reboot(s.nodeOf(a), s.lasts(deadNode, quietTime+2*time.Minute, nil)) }},
	{"manager fault", nil, (*story).hurtManagers},
	{"power cut", nil, func(s *story, _ *application) { s.cutPower() }},
	{"lost watch", nil, func(s *story, a *application) { s.LoseWatch(s.rng.IntN(len(s.actors))); s.EmptyView(s.nodeOf(a)) }},
}

// causeNamed returns a cause, or nil.
func causeNamed(name string) *cause {
	if i := slices.IndexFunc(causes, func(c *cause) bool { return c.name == name }); i >= 0 {
		return causes[i]
	}
	return nil
}

// deadNode lasts so long that the others have to take over.
const deadNode = "dead node"

// nodeFault returns a fault of the node of an application. Half of them come in the middle of an update.
func nodeFault(name string, limit time.Duration, begin func(*Cluster, int, time.Duration)) *cause {
	return &cause{name, nil, func(s *story, a *application) {
		i := s.nodeOf(a)
		s.maybeUpdate(a)
		begin(s.Cluster, i, s.lasts(name+" of "+s.nodes[i].name, s.upTo(limit), nil))
	}}
}

// cutAtArrival cuts a node off for a moment before it can report a new task, which the user then replaces again.
func (s *story) cutAtArrival(a *application) {
	s.deleteOwnTask(a)
	s.onArrival = func(p *instance) {
		if p.name != a.name || p.role != mainRole {
			return
		}
		s.onArrival, p.on.cut = nil, true // in the middle of the agent's run, so that its commit fails
		s.timers.set(s.now, func() {
			s.Cut(slices.Index(s.nodes, p.on), s.lasts("cut of "+p.on.name, s.upTo(20*time.Second), nil))
		})
		s.after(s.upTo(5*time.Second), func() { s.deleteObject("Task", p.task.Name) })
	}
}

// maybeUpdate begins an update at times, and returns somewhere in its course.
func (s *story) maybeUpdate(a *application) {
	if s.chance(500) {
		s.release(s.next(a, ""))
		s.pass(s.upTo(8 * time.Second))
	}
}

// nodeOf returns the number of a node on which an application runs, or 0.
func (s *story) nodeOf(a *application) int {
	if all := s.running(a); len(all) > 0 {
		return slices.Index(s.nodes, all[s.rng.IntN(len(all))].on)
	}
	return 0
}

func (s *story) someBug(a *application) bug {
	bugs := []bug{crashesAtStart, crashesSoon, neverAnswers}
	if a.wanted.features.has("no check") { // nobody could know that it does not answer
		bugs = bugs[:2]
	}
	return bugs[s.rng.IntN(len(bugs))]
}

// withOthers adds good editions of some other applications.
func (s *story) withOthers(changed ...*edition) []*edition {
	for _, a := range s.apps {
		isChanged := slices.ContainsFunc(changed, func(e *edition) bool { return e.name == a.name })
		if !isChanged && s.chance(400) {
			changed = append(changed, s.next(a, ""))
		}
	}
	return changed
}

func (s *story) neighbourOf(a *application) *application {
	return s.apps[(a.wanted.index+s.rng.IntN(len(s.apps)-1))%len(s.apps)]
}

func (s *story) releaseWithBadNeighbour(a *application) {
	other := s.neighbourOf(a)
	s.release(s.withOthers(s.next(a, ""), s.next(other, s.someBug(other)))...)
}

func (s *story) releaseWithLateImage(a *application) {
	e := s.next(a, "")
	e.imageArrives = s.now.Add(s.lasts("the image is missing", s.upTo(6*time.Minute), nil))
	s.release(s.withOthers(e)...)
}

// changeFeatures adds a feature to an application, or takes one away that holds no data.
func (s *story) changeFeatures(a *application) {
	e := s.next(a, "")
	f := allFeatures()[s.rng.IntN(len(allFeatures()))]
	if s.chance(500) {
		f = e.features[s.rng.IntN(len(e.features))]
	}
	isNeeded := slices.ContainsFunc(e.features, func(other *feature) bool { return slices.Contains(other.Needs, f.Name) })
	switch movesData := f.Data || f.Group == "count" || f.Group == "compose" || slices.Contains(f.Needs, "volume"); {
	case f.Ways != nil, movesData, isNeeded, f.Name == "constraint", f.Name == "namespaces of another service":
	case slices.Contains(e.features, f):
		e.features = slices.DeleteFunc(slices.Clone(e.features), func(other *feature) bool { return other == f })
	default:
		e.features, _ = e.features.with(f.Name)
	}
	s.tell("%s has: %s", e.image(), e.features)
	s.release(e)
}

// scale stops a service for a moment, or gives it another replica.
func (s *story) scale(a *application) {
	if _, ok := a.wanted.features.with("replicas"); ok && !a.wanted.features.has("spread") && s.chance(500) {
		e := s.next(a, "")
		e.moreReplicas = 2 - e.moreReplicas
		s.release(e)
		return
	}
	svc := s.serviceOf(a)
	if svc == nil {
		return
	}
	setReplicas := func(n *int) { editObject(s, svc.Metadata.Name, func(svc *v1.Service) { svc.Spec.Replicas = n }) }
	setReplicas(new(0))
	s.lasts("it is scaled to zero", s.upTo(20*time.Second), func() { setReplicas(svc.Spec.Replicas) })
}

// changeMode makes a service global, or a global one replicated. One with data is only updated: other replicas would
// have other data.
func (s *story) changeMode(a *application) {
	e := s.next(a, "")
	switch {
	case e.features.hasData() || e.moreReplicas > 0:
	case e.features.has("global"):
		e.features = e.features.without("global")
	default:
		e.features, _ = e.features.with("global")
	}
	s.tell("%s has: %s", e.image(), e.features)
	s.release(e)
}

// rename gives a service another name, unless its data belongs to its name.
func (s *story) rename(a *application) {
	e := s.next(a, "")
	if fs := e.features; !fs.hasData() || fs.has("volume") || fs.has("host path") {
		e.renamed = !e.renamed
	}
	s.release(e)
}

// updateOwner restarts only the service whose namespaces an application shares.
func (s *story) updateOwner(a *application) {
	editObject(s, a.name+"-vpn", func(svc *v1.Service) {
		svc.Metadata.Annotate(v1.AnnotationRestartedAt, s.now.Format(time.RFC3339Nano))
	})
}

// turnOnFailover gives the volume of a running application automatic failover, in its manifest.
func (s *story) turnOnFailover(a *application) {
	if a.wanted.features.has("standby") {
		a.wanted.features = a.wanted.features.without("standby")
	}
	a.wanted.features, _ = a.wanted.features.with("automatic failover")
	s.release()
}

// revert ships a release, and then the manifests of the one before it.
func (s *story) revert(a *application) {
	before := s.shipped[len(s.shipped)-1]
	if !s.release(s.next(a, "")) {
		return
	}
	s.lasts("the release stays", s.upTo(2*time.Minute), func() {
		before.changed = nil
		for i, e := range before.wanted {
			if other := s.apps[i]; other.wanted != e {
				other.undone, before.changed = len(other.editions), append(before.changed, e)
			}
		}
		s.ship(before, manifest.Options{})
	})
}

// prune removes an application from the manifests, but for its volumes, and later adds it again.
func (s *story) prune(a *application) {
	a.dropped = true
	s.release()
	s.lasts(prunedApplication, s.upTo(quietTime+3*time.Minute), func() {
		a.dropped = false
		s.releaseAgain()
	})
}

const prunedApplication = "an application is pruned"

// beginSales has the processes of an application take their update locks, at times for longer than those count.
func (s *story) beginSales(a *application) {
	d := s.lasts(saleGoesOn, s.upTo(5*time.Minute), nil)
	for _, p := range s.running(a) {
		p.lock(d)
	}
}

const saleGoesOn = "a sale goes on"

func (s *story) releaseDuringSale(a *application) {
	s.beginSales(a)
	s.pass(s.upTo(10 * time.Second))
	s.release(s.withOthers(s.next(a, ""))...)
}

// releaseAsWindowCloses ships a release in the last two minutes of a window.
func (s *story) releaseAsWindowCloses(a *application) {
	const closedFor = quietTime + 8*time.Minute
	s.windows = nil
	s.addWindow(-5*time.Minute, 2*time.Minute)
	s.addWindow(closedFor, 12*time.Hour)
	s.windows[0].Days = []string{"Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"}
	s.lasts(windowCloses, closedFor, nil)
	s.after(closedFor-time.Minute, func() {}) // it opens at a full minute, which is an event
	s.release()
	s.pass(10*time.Second + s.upTo(time.Minute))
	if a.wanted.features.has("update lock") {
		s.beginSales(a)
	}
	s.release(s.withOthers(s.next(a, ""), s.next(s.neighbourOf(a), ""))...)
}

const windowCloses = "the window closes"

// addClusterFile ships the Cluster with the manifests for a time.
func (s *story) addClusterFile(*application) {
	s.hasClusterFile = true
	s.release()
	s.lasts("the manifests have the Cluster", s.upTo(3*time.Minute), func() {
		s.hasClusterFile = false
		s.releaseAgain()
	})
}

// tryRelease applies a release on trial. Without a decision, the trial expires.
func (s *story) tryRelease(a *application, decision v1.TrialDecision) {
	const within = 2 * time.Minute
	before := s.shipped[len(s.shipped)-1]
	e := s.next(a, "")
	a.undone = e.version
	// Secrets cannot change on trial, so the keys stay.
	tried := shipment{wanted: slices.Clone(before.wanted), changed: []*edition{e}, keys: before.keys}
	tried.wanted[e.index-1] = e
	if e.features.has("shared secret") || e.features.has("shared config") || !s.ship(tried, manifest.Options{Confirm: within}) {
		return
	}
	s.lasts(fmt.Sprintf("a trial awaits the decision %q", decision), s.upTo(within/2), func() {
		s.input().Snapshot.Each(v1.TrialKind.Name, func(o meta.Object) bool {
			return editObject(s, o.Meta().Name, func(t *v1.Trial) { t.Spec.Decision = decision })
		})
	})
	s.lasts("the trial may last", within+10*time.Second, nil)
}

// sync asks a source for its revision again. A kiosk does that at each start of warren.
func (s *story) sync(*application) {
	s.command(func(ctx context.Context, to store.Store) error {
		if s.way == byGit {
			return s.push(ctx, to, s.now.Format(time.RFC3339))
		}
		return s.resubmit(ctx)
	})
}

func (s *story) suspendSource(a *application) {
	suspend := func(is bool) { editObject(s, sourceName, func(g *v1.GitSource) { g.Spec.Suspend = is }) }
	s.release(s.next(a, ""))
	s.pass(s.upTo(10 * time.Second))
	suspend(true)
	s.lasts("the source is suspended", s.upTo(3*time.Minute), func() { suspend(false) })
}

func (s *story) annotate(a *application, key, value string) {
	if svc := s.serviceOf(a); svc != nil {
		editObject(s, svc.Metadata.Name, func(svc *v1.Service) {
			delete(svc.Metadata.Annotations, key)
			svc.Metadata.Annotate(key, value)
		})
	}
}

// restartService restarts a service, at times after its tag has moved.
func (s *story) restartService(a *application) {
	s.pushes[a.wanted.image()] += s.rng.IntN(2)
	s.annotate(a, v1.AnnotationRestartedAt, s.now.Format(time.RFC3339Nano))
}

func (s *story) requestRun(a *application, action v1.RunAction) {
	if svc := s.serviceOf(a); svc != nil {
		editObject(s, svc.Metadata.Name, func(svc *v1.Service) { v1.RequestRun(svc, action, nil) })
	}
}

// undoRollout updates a service, and then gives it its earlier template by hand.
func (s *story) undoRollout(a *application) {
	before := s.serviceOf(a)
	if before == nil || !s.release(s.next(a, "")) {
		return
	}
	s.lasts("the update stays", s.upTo(90*time.Second), func() {
		a.undone, a.isEditedByHand = len(a.editions), true
		editObject(s, before.Metadata.Name, func(svc *v1.Service) { svc.Spec.TaskTemplate = before.Spec.TaskTemplate })
	})
}

// steerRollout pauses, aborts or promotes an update.
func (s *story) steerRollout(a *application) {
	s.release(s.next(a, ""))
	s.pass(s.upTo(15 * time.Second))
	svc := s.serviceOf(a)
	if svc == nil || svc.Status.Rollout == nil || !s.managers.quorate() {
		return
	}
	switch rollout := svc.Status.Rollout.Name(); s.rng.IntN(3) {
	case 0:
		s.annotate(a, v1.AnnotationPaused, "true")
		s.lasts("the update is paused", s.upTo(3*time.Minute), func() { s.annotate(a, v1.AnnotationPaused, "") })
	case 1:
		s.tell("the update is aborted")
		a.undone = len(a.editions)
		s.annotate(a, v1.AnnotationAborted, rollout)
	case 2:
		s.annotate(a, v1.AnnotationPromoted, rollout+" 1")
	}
}

func (s *story) deleteObject(kind, name string) bool {
	if t := s.check.tasks[name]; t != nil && kind == v1.TaskKind.Name {
		s.deletedTasks[fake.Incarnation(name, t.Metadata.UID)] = true
	}
	return s.commit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: kind, Name: name}, Guard: store.Any})
}

func (s *story) deleteOwnTask(a *application) { s.deleteObject("Task", s.running(a)[0].task.Name) }

// recreateService deletes a service, at times in the middle of an update, and brings it back at once.
func (s *story) recreateService(a *application) {
	s.maybeUpdate(a)
	if svc := s.serviceOf(a); svc != nil {
		s.deleteObject("Service", svc.Metadata.Name)
	}
	s.lasts("the service is gone", s.upTo(5*time.Second), s.releaseAgain)
}

func (s *story) editNode(i int, change func(*v1.Node)) { editObject(s, s.nodes[i].name, change) }

// restrict drains or cordons a node for a time.
func (s *story) restrict(i int, spec v1.NodeSpec, d time.Duration) {
	s.editNode(i, func(n *v1.Node) { n.Spec = spec })
	what := fmt.Sprintf("%s is cordoned, with the drain %q", s.nodes[i].name, spec.Drain)
	s.lasts(what, d, func() { s.editNode(i, func(n *v1.Node) { n.Spec = v1.NodeSpec{} }) })
}

func (s *story) drain(a *application, spec v1.NodeSpec) {
	s.restrict(s.nodeOf(a), spec, s.upTo(3*time.Minute))
}

func (s *story) cordonAndUpdate(a *application) {
	s.restrict(s.nodeOf(a), v1.NodeSpec{Unschedulable: true}, s.upTo(5*time.Minute))
	s.release(s.next(a, ""))
}

func (s *story) removeLabel(a *application) {
	i := s.nodeOf(a)
	s.Label(i, "")
	s.lasts(s.nodes[i].name+" has no zone", s.upTo(3*time.Minute), func() { s.Label(i, zones[i]) })
}

// removeDeadNode removes a node that is off. It registers again when it is back.
func (s *story) removeDeadNode(a *application) {
	i := s.nodeOf(a)
	s.Reboot(i, 2*time.Minute)
	s.after(30*time.Second, func() { s.deleteObject("Node", s.nodes[i].name) })
	s.lasts(s.nodes[i].name+" is removed", 150*time.Second, func() { s.Label(i, zones[i]) })
}

// unbalance gathers the tasks on the node of an application, so that the balancer has work afterwards.
func (s *story) unbalance(a *application) {
	own := s.nodeOf(a)
	for i := range s.nodes {
		if i != own {
			s.restrict(i, gentle, time.Minute)
		}
	}
}

func (s *story) operate(a *application, spec v1.VolumeOperationSpec) {
	op := meta.New[v1.VolumeOperation](a.name + "-" + strconv.FormatInt(s.sent, 10))
	op.Spec, op.Spec.Volume = spec, a.name
	s.commit(store.CreateOp(op))
}

// moveVolume moves a volume to another node, and back.
func (s *story) moveVolume(a *application) {
	from := s.nodeOf(a)
	a.wasMoved = true
	s.moveTo(a, (from+1+s.rng.IntN(len(s.nodes)-1))%len(s.nodes))
	s.lasts("the volume is elsewhere", s.upTo(3*time.Minute), func() { s.moveTo(a, from) })
}

func (s *story) moveTo(a *application, node int) {
	s.operate(a, v1.VolumeOperationSpec{Type: v1.OperationMove, Node: s.nodes[node].name})
}

// promoteStandby gives a volume to its standby after its node has died.
func (s *story) promoteStandby(a *application) {
	home := s.nodeOf(a)
	s.Reboot(home, s.lasts(deadNode, quietTime+2*time.Minute, func() {
		if a.wanted.features.has("host path") { // as the user was told, the service cannot follow
			s.lasts("the volume is elsewhere", time.Minute, func() { s.moveTo(a, home) })
		}
	}))
	s.after(30*time.Second, func() {
		if v, ok := storedObject[v1.Volume](s, a.name); ok && v.Status.Standby.Node != "" {
			a.wasPromoted = true
			s.operate(a, v1.VolumeOperationSpec{Type: v1.OperationPromote, Node: v.Status.Standby.Node})
		}
	})
}

func (s *story) resetVolume(a *application) {
	s.emptied[a.name] = true
	s.operate(a, v1.VolumeOperationSpec{Type: v1.OperationReset, Node: s.nodes[s.nodeOf(a)].name})
}

func (s *story) stopForBackup(a *application) {
	s.operate(a, v1.VolumeOperationSpec{Type: v1.OperationBackup, Node: s.nodes[s.nodeOf(a)].name, StopTasks: true, Renewals: 1})
	s.lasts("a backup goes on", v1.BackupLease, nil)
}

// addNeighbour runs another service on the node of an application for a time.
func (s *story) addNeighbour(a *application, image string, change func(*v1.Service)) {
	svc := Service("neighbour-"+strconv.FormatInt(s.sent, 10), image, 1, change)
	svc.Spec.Placement.Constraints = []string{"node.name == " + s.nodes[s.nodeOf(a)].name}
	s.commit(store.CreateOp(svc))
	s.lasts(image+" runs", s.upTo(3*time.Minute), func() { s.deleteObject("Service", svc.Metadata.Name) })
}

func (s *story) preempt(a *application) {
	s.addNeighbour(a, "important:1", func(svc *v1.Service) {
		svc.Spec.Priority, svc.Spec.Resources.Reservations.CPU = 10, s.Capacity.CPU
	})
}

const leakerImage = "leak:1"

func (s *story) addLeakingNeighbour(a *application) {
	s.addNeighbour(a, leakerImage, func(svc *v1.Service) { svc.Spec.Priority = s.rng.IntN(2) })
	s.maybeUpdate(a)
}

// unset takes something from the settings of the cluster for a time.
func (s *story) unset(what string, needs func(*v1.TaskTemplate) bool, change func(*v1.ClusterSpec)) {
	c, _ := storedObject[v1.Cluster](s, v1.ClusterName)
	before := meta.CloneOf(c)
	change(&c.Spec)
	if !meta.SpecChanged(before, c) {
		return
	}
	s.command(func(ctx context.Context, to store.Store) error {
		plan, err := manifest.Apply(ctx, to, []meta.Object{manifest.UserPart(c)}, manifest.Options{Check: true})
		if err == nil {
			s.checkWarning(plan.Findings, needs)
		}
		return err
	})
	for _, a := range s.apps {
		if svc := s.serviceOf(a); svc != nil && needs(&svc.Spec.TaskTemplate) && !a.wanted.history.started {
			a.wanted.history.stumbled = true // it cannot become ready
		}
	}
	s.lasts("the "+what+" are unset", s.upTo(4*time.Minute), func() {
		editObject(s, v1.ClusterName, func(c *v1.Cluster) { s.grantAll(&c.Spec) })
	})
}

// editSecret changes the shared Secret by hand, or tries to delete it.
func (s *story) editSecret(*application) {
	if s.chance(300) {
		s.deleteObject("Secret", "shared")
	} else {
		s.replaceSession()
	}
	s.lasts("the Secret differs from its manifest", s.upTo(3*time.Minute), s.releaseAgain)
}

func (s *story) replaceSession() {
	editObject(s, "shared", func(secret *v1.Secret) {
		secret.Spec.StringData.Values = map[string]string{"session": "replaced at " + s.now.Format(time.RFC3339)}
	})
}

func (s *story) renumber(*application) {
	excuseOneRestart(s.Cluster)
	second := 80 + 2*s.rng.IntN(50)
	editObject(s, v1.ClusterName, func(c *v1.Cluster) {
		c.Spec.TaskNetwork, c.Spec.ServiceNetwork = fmt.Sprintf("10.%d.0.0/16", second), fmt.Sprintf("10.%d.0.0/16", second+1)
	})
}

// stumble records that the processes on the nodes of an application may seem to fail.
func (s *story) stumble(a *application) {
	for _, own := range s.running(a) {
		for _, p := range s.instances {
			p.history.stumbled = p.history.stumbled || p.on == own.on
		}
	}
}

func (s *story) failChecks(a *application) {
	s.stumble(a)
	i := s.nodeOf(a)
	s.FailReadiness(i)
	for _, p := range s.instances {
		if p.on == s.nodes[i] && p.role == mainRole { // the check may pass again before the next look at the status
			p.excusedAt = s.now
		}
	}
}

func (s *story) crash(a *application) {
	p := s.running(a)[0]
	p.on.machine.Crash(p.task.Name, 1)
	p.on.wake()
}

func (s *story) removeContainer(a *application) {
	if p := s.running(a)[0]; !p.on.off {
		p.history.stumbled = true
		p.on.machine.RemoveContainer(p.task.Name)
	}
}

func (s *story) hurtManagers(a *application) {
	s.maybeUpdate(a)
	switch s.rng.IntN(4) {
	case 0:
		s.managers.ReplaceLeader()
	case 1:
		s.lasts("the leader has a fault", 30*time.Second, nil)
		scenario{s.Cluster}.managerFault(s.managers.leaderIndex())
	case 2:
		s.managers.KillAll(s.lasts("all managers are down", s.upTo(2*time.Minute), nil))
	case 3:
		s.UnplugManagers(s.lasts("the managers are unplugged", s.upTo(2*time.Minute), nil))
	}
}

func (s *story) cutPower() {
	const late = 40 * time.Second
	d := s.upTo(30 * time.Second)
	s.lasts("the power is cut", d+late, nil)
	s.PowerCut(d, late)
}
