package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/policy"
)

// Reasons of assessments, besides those that are taken from the status of an object.
const (
	ReasonPending      = "Pending"      // the leader has yet to process a change
	ReasonNodeDown     = "NodeDown"     // it cannot run without a node that is down
	ReasonExited       = "Exited"       // a process that should keep running has exited with code 0
	ReasonUnavailable  = "Unavailable"  // no task of a service serves
	ReasonUpdating     = "Updating"     // the tasks of a change are starting
	ReasonWaiting      = "Waiting"      // a change takes time for a good reason: a pull, a delay, a job at work
	ReasonUpdateFailed = "UpdateFailed" // an update has failed, and is not rolled back
)

// startReasons are the reasons of a task that starts as it should.
var startReasons = []string{"", v1.ReasonStarting, v1.ReasonPrepared, v1.ReasonInitializing, v1.ReasonDependency,
	v1.ReasonUndelivered, v1.ReasonImageVolumes}

func (v *Input) taskAspects(t *v1.Task) []Assessment {
	return []Assessment{v.assessTask(get[v1.Service](v, t.Spec.Service), t), v.assessRequirements(t)}
}

// assessTask assesses a task. Its service is nil if it belongs to a job. The message continues the task's name.
func (v *Input) assessTask(svc *v1.Service, t *v1.Task) Assessment {
	node := meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node}
	switch st := &t.Status; {
	case st.Phase == v1.TaskComplete && policy.IsServer(svc):
		return assessed(Failing, ReasonExited, "has exited with code 0, and its restart policy does not start it again")
	case st.Phase == v1.TaskComplete:
		return Assessment{}
	case !t.Metadata.Deleted.IsZero():
		return assessed(Progressing, v1.ReasonStopping, "is stopping")
	case v.overdue(t) && v.readyReason(t) == v1.ReasonIsolated:
		return assessed(Degraded, v1.ReasonIsolated, "is on node %s, which is not heard", node.Name).because(node)
	case v.overdue(t):
		return assessed(Progressing, v1.ReasonBooting, "waits for node %s to boot", node.Name).because(node)
	case v.lost(t):
		return assessed(Failing, ReasonNodeDown, "is on node %s, which is down", node.Name).because(node)
	case st.Ready && v.awaitsReport(svc, t):
		return assessed(Progressing, ReasonPending, "is on node %s, which has only just returned", node.Name).because(node)
	case v.serves(svc, t):
		return v.assessServingTask(t)
	}
	if old := v.deferringPredecessor(t); old != nil {
		return assessed(Progressing, v1.ReasonUpdateLock, "%s", describeLockWait(old))
	}
	if isPrepared := t.Status.Reason == v1.ReasonPrepared || waitsForStop(t); isPrepared && svc != nil {
		if updated := svc.Status.Conditions.Find(v1.ConditionUpdated); updated.Reason == v1.ReasonWindow {
			return assessed(Progressing, v1.ReasonWindow, "%s", updated.Message)
		}
	}
	a := v.assessUnreadyTask(svc, t)
	switch {
	case policy.IsEvicted(v.nodeOf(t), t): // the state of its node is the effect, and not the cause
		return a
	case policy.IsPreempted(t): // its message names the other task
		return a.because(node)
	}
	if cause, problem := v.machineProblem(svc, t); problem != "" && a.Health >= Degraded {
		a.Cause = cause
		a.Message += "; " + problem
	}
	return a
}

// serves reports whether a task does now what it is there for.
func (v *Input) serves(svc *v1.Service, t *v1.Task) bool {
	switch st := &t.Status; {
	case st.Phase == v1.TaskComplete:
		return !policy.IsServer(svc)
	case v.lost(t), v.overdue(t):
		return false
	case st.Ready:
		return !v.isBetweenCrashes(svc, t) && !v.awaitsReport(svc, t)
	}
	return policy.IsBetweenRounds(svc, t)
}

// TaskServes reports whether a task of a service serves now.
func TaskServes(v Input, svc *v1.Service, t *v1.Task) bool { return v.serves(svc, t) }

// reportTime is how long after its first heartbeat a node may take to report that a reboot has ended its tasks.
const reportTime = 5 * time.Second

// awaitsReport reports whether the status of a task may date from before its node was away. That ends no outage.
func (v *Input) awaitsReport(svc *v1.Service, t *v1.Task) bool {
	if svc == nil || svc.Status.Conditions.Find(v1.ConditionAvailable).Status != meta.False {
		return false
	}
	n, started := v.nodeOf(t), t.Status.StartedAt
	if n == nil || n.Status.State != v1.NodeReady || started.IsZero() {
		return false
	}
	returned := n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
	return started.Before(returned) && v.within(returned, reportTime)
}

// isBetweenCrashes reports whether a task is ready only because it has just been restarted again, and has no check.
func (v *Input) isBetweenCrashes(svc *v1.Service, t *v1.Task) bool {
	st := &t.Status
	if st.Restarts < manyRestarts || t.Spec.Readiness != nil && !t.Spec.Readiness.Image {
		return false
	}
	if st.Failures >= manyRestarts {
		// The node resets the failures after the window, so a short one needs no comparison of two clocks.
		window := t.Spec.Restart.Window
		return window != nil && time.Duration(*window) <= settleTime || v.within(st.StartedAt, settleTime)
	}
	return policy.ExitedCleanly(t) && v.within(st.StartedAt, policy.ShortestRun(svc, t)) && v.recentRestarts(t) >= manyRestarts
}

func (v *Input) assessServingTask(t *v1.Task) Assessment {
	if v.recentRestarts(t) >= manyRestarts {
		return assessed(Degraded, "Restarting", "keeps restarting")
	}
	if v.wasEvictedLately(t) {
		return assessed(Degraded, v1.ReasonEvicted, "is running again, but %s", v.exitWords(t))
	}
	if fault := v.faultyVolume(t); fault != "" {
		return assessed(Degraded, v1.ConditionDiskFault, "is running, but %s", fault)
	}
	if full := v.fullDisk(t); full != "" {
		return assessed(Degraded, v1.ConditionDiskFull, "is running, but %s", full)
	}
	if n := v.nodeOf(t); v1.DiskFaultOf(n).PreventsTasks() {
		return assessed(Degraded, v1.ConditionDiskFault, "is running, but %s", describeDiskFault(n))
	}
	if v.readyReason(t) == v1.ReasonStopped {
		return assessed(Progressing, v1.ReasonStopped, "was running when warren was stopped on node %s", t.Spec.Node)
	}
	for _, w := range v.warnings(t) {
		if v.stillMatters(w) {
			return assessed(Degraded, w.Reason, "is running, but %s", w.Message).since(w.at)
		}
	}
	if n := v.nodeOf(t); n != nil && n.Status.State == v1.NodeSuspect { // which is no outage until the node is Down
		return assessed(Progressing, string(v1.NodeSuspect), "was running when node %s was last heard", t.Spec.Node)
	}
	return Assessment{}
}

// stillMatters reports whether a warning about a running task is a problem now. Events do not expire, and a task may run for years.
func (v *Input) stillMatters(w taskWarning) bool {
	if w.Reason == notEnforced || w.Reason == unmounted || w.Reason == outputDropped { // with these the task runs as well as it ever will
		return false
	}
	return isLasting(w.Reason) || v.within(w.at, restartPeriod)
}

func (v *Input) assessUnreadyTask(svc *v1.Service, t *v1.Task) Assessment {
	st := &t.Status
	a := Assessment{Health: Failing, Reason: cmp.Or(st.Reason, v1.ReasonStarting), Message: DescribeProblem(t)}
	retriesPull := st.Phase == v1.TaskPreparing && st.Reason == "" && st.Message != "" && !saysPrepared(t)
	switch {
	case st.Phase.Terminal():
	case st.Reason == v1.ReasonPullWindow:
		a.Health = Paused
	case policy.ExitedEarly(svc, t), st.Ready && st.Failures == 0:
		a.Reason, a.Message = ReasonExited, "exits with code 0 right after its start"
	case policy.IsPreempted(t):
	case st.Failures >= manyRestarts:
		a.Reason = v1.ReasonCrashLoop
	case st.Failures > 0:
	case retriesPull:
		a.Reason = v1.ReasonImagePull
	case t.Spec.Node == "" && len(st.Pending) > 0 && !waitsForStop(t) && !v.awaitsVolume(t):
		a.Reason = "Unschedulable"
	case t.Spec.Node != "" && !slices.Contains(startReasons, st.Reason):
	case v.within(t.Metadata.Created, startTime), v.within(st.StartedAt, startTime):
		a.Health = Progressing
	default:
		a.Health = Degraded
	}
	return a
}

// waitsForStop reports whether a task gets a node as soon as another one has stopped.
func waitsForStop(t *v1.Task) bool {
	return v1.WaitsForPredecessor(t) || v1.IsPreempting(t) || len(t.Status.Pending) == 1 && t.Status.Pending[0].Cause == v1.CauseWriter
}

func describeDiskFault(n *v1.Node) string {
	return "node " + n.Metadata.Name + " " + Inability(n) + ": " + n.Status.DiskFault.Message
}

// DescribeProblem says why a task does not serve, without the parts that change with each attempt.
func DescribeProblem(t *v1.Task) string {
	st := &t.Status
	problem := withoutRestartTime(withTrueKill(v1.TaskProblem(t), func() string { return killWords(t) }))
	if st.Failures > 1 && st.PID != 0 && st.ExitCode != nil {
		problem = fmt.Sprintf("exited with code %d", *st.ExitCode)
	}
	switch {
	case problem == "" && st.Ready:
		return "has been restarted after a failure"
	case problem == "":
		return "has not started yet"
	case st.Failures > 1 && !policy.IsPreempted(t):
		return "keeps failing: " + problem
	}
	return "is not ready: " + problem
}

// machineProblem returns the node or volume whose state explains why a task fails, and what is wrong with it.
func (v *Input) machineProblem(svc *v1.Service, t *v1.Task) (meta.Key, string) {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if volume := get[v1.Volume](v, name); volume != nil {
			if a := v.assessData(volume); a.Health == Failing {
				return cmp.Or(a.Cause, volume.Key()), "volume " + name + ": " + a.Message
			}
		}
	}
	n := v.nodeOf(t)
	if n == nil && svc != nil && v.isAnyNodeOut() {
		n = get[v1.Node](v, v.nodes().Awaited(svc, t))
	}
	if faulty := v.awaitedVolumesDisk(t); n == nil && faulty != nil {
		return faulty.Key(), "node " + faulty.Metadata.Name + " takes no new volume: " + faulty.Status.VolumesFault.Message
	}
	shortage, isShort := foreignShortage(n, t)
	switch {
	case n == nil:
		return meta.Key{}, ""
	case n.Status.State == v1.NodeDown, n.Status.State == v1.NodeSuspect:
		return n.Key(), fmt.Sprintf("node %s is %s", n.Metadata.Name, strings.ToLower(string(n.Status.State)))
	case v1.DiskFaultOf(n).PreventsTasks():
		return n.Key(), describeDiskFault(n)
	case t.Status.Reason == v1.ReasonHostDataMissing:
		return n.Key(), "see warrenctl help services"
	case policy.LacksRoom(t): // its message has the sizes, and the image may be what is too large
		return meta.Key{}, ""
	case isShort:
		return n.Key(), "node " + n.Metadata.Name + " " + summarizeShortage(shortage)
	case n.Status.DiskFull != "":
		return n.Key(), "a disk of node " + n.Metadata.Name + " is full"
	}
	for _, b := range n.Status.Blocked {
		if (nodeBlockage{Blockage: b}).severity() > 0 {
			return n.Key(), "on node " + n.Metadata.Name + " " + b.Message
		}
	}
	for _, w := range v.warnings(t) {
		if w.Reason == serverSilent {
			return n.Key(), w.Message
		}
	}
	return meta.Key{}, ""
}

func (v *Input) isAnyNodeOut() bool {
	return slices.ContainsFunc(objectsOf[v1.Node](v), func(n *v1.Node) bool {
		return n.Status.State == v1.NodeDown || v1.DiskFaultOf(n).PreventsTasks()
	})
}

// nodes returns the nodes and volumes of the cluster.
func (v *Input) nodes() v1.Nodes {
	nodes := v1.Nodes{ByName: map[string]*v1.Node{}, Volume: func(name string) (*v1.Volume, bool) {
		volume := get[v1.Volume](v, name)
		return volume, volume != nil
	}}
	for _, n := range objectsOf[v1.Node](v) {
		nodes.ByName[n.Metadata.Name] = n
	}
	return nodes
}
