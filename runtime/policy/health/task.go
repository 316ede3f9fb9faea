package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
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
	return []Assessment{v.assessTask(Get[v1.Service](v, t.Spec.Service), t), v.assessRequirements(t)}
}

// assessTask assesses a task. Its service is nil if it belongs to a job. The message continues the task's name.
func (v *Input) assessTask(svc *v1.Service, t *v1.Task) Assessment {
	node := meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node}
	switch st := &t.Status; {
	case v1.IsStopped(svc) && st.Phase.Terminal():
		return Assessment{}
	case v1.IsStopped(svc):
		return assessed(Progressing, v1.ReasonStopping, "is stopping")
	case v1.IsToResume(svc, t) && !v.IsLost(t):
		return assessed(Progressing, v1.ReasonStarting, "is about to start again")
	case st.Phase == v1.TaskComplete && policy.IsServer(svc):
		return assessed(Failing, ReasonExited, "has exited with code 0, and its restart policy does not start it again")
	case st.Phase == v1.TaskComplete:
		return Assessment{}
	case !t.Metadata.Deleted.IsZero():
		return assessed(Progressing, v1.ReasonStopping, "is stopping")
	case v.IsOverdue(t) && v.ReadyReason(t) == v1.ReasonIsolated:
		return assessed(Degraded, v1.ReasonIsolated, "is on node %s, which is not heard", node.Name).because(node)
	case v.IsOverdue(t):
		return assessed(Progressing, v1.ReasonBooting, "waits for node %s to boot", node.Name).because(node)
	case v.IsLost(t):
		return assessed(Failing, ReasonNodeDown, "is on node %s, which is down", node.Name).because(node)
	case st.Ready && v.awaitsReport(svc, t):
		return assessed(Progressing, ReasonPending, "is on node %s, which has only just returned", node.Name).because(node)
	case v.Serves(svc, t):
		return v.assessServingTask(t)
	}
	if old := v.deferringPredecessor(t); old != nil {
		return assessed(Progressing, v1.ReasonUpdateLock, "%s", DescribeLockWait(old))
	}
	if isPrepared := t.Status.Reason == v1.ReasonPrepared || WaitsForStop(t); isPrepared && svc != nil {
		if updated := svc.Status.Conditions.Find(v1.ConditionUpdated); updated.Reason == v1.ReasonWindow {
			return assessed(Progressing, v1.ReasonWindow, "%s", updated.Message)
		}
	}
	a := v.assessUnreadyTask(svc, t)
	switch {
	case policy.IsEvicted(v.NodeOf(t), t): // the state of its node is the effect, and not the cause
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

// Serves reports whether a task does now what it is there for.
func (v *Input) Serves(svc *v1.Service, t *v1.Task) bool {
	switch st := &t.Status; {
	case st.Phase == v1.TaskComplete:
		return !policy.IsServer(svc)
	case v.IsLost(t), v.IsOverdue(t):
		return false
	case st.Ready:
		return !v.isBetweenCrashes(svc, t) && !v.awaitsReport(svc, t)
	}
	return policy.IsBetweenRounds(svc, t)
}

// TaskServes reports whether a task of a service serves now.
func TaskServes(v Input, svc *v1.Service, t *v1.Task) bool { return v.Serves(svc, t) }

// reportTime is how long after its first heartbeat a node may take to report that a reboot has ended its tasks.
const reportTime = 5 * time.Second

// awaitsReport reports whether the status of a task may date from before its node was away. That ends no outage.
func (v *Input) awaitsReport(svc *v1.Service, t *v1.Task) bool {
	if svc == nil || svc.Status.Conditions.Find(v1.ConditionAvailable).Status != meta.False {
		return false
	}
	n, started := v.NodeOf(t), t.Status.StartedAt
	if n == nil || n.Status.State != v1.NodeReady || started.IsZero() {
		return false
	}
	returned := n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
	return started.Before(returned) && v.within(returned, reportTime)
}

// isBetweenCrashes reports whether a task is ready only because it has just been restarted again, and has no check.
func (v *Input) isBetweenCrashes(svc *v1.Service, t *v1.Task) bool {
	st := &t.Status
	if st.Restarts < ManyRestarts || t.Spec.Readiness != nil && !t.Spec.Readiness.Image {
		return false
	}
	if st.Failures >= ManyRestarts {
		// The node resets the failures after the window, so a short one needs no comparison of two clocks.
		window := t.Spec.Restart.Window
		return window != nil && time.Duration(*window) <= settleTime || v.within(st.StartedAt, settleTime)
	}
	return policy.ExitedCleanly(t) && v.within(st.StartedAt, policy.ShortestRun(svc, t)) && v.recentRestarts(t) >= ManyRestarts
}

func (v *Input) assessServingTask(t *v1.Task) Assessment {
	if v.recentRestarts(t) >= ManyRestarts {
		return assessed(Degraded, "Restarting", "keeps restarting")
	}
	if v.WasEvictedLately(t) {
		return assessed(Degraded, v1.ReasonEvicted, "is running again, but %s", v.ExitWords(t))
	}
	if fault := v.FaultyVolume(t); fault != "" {
		return assessed(Degraded, v1.ConditionDiskFault, "is running, but %s", fault)
	}
	if full := v.FullDisk(t); full != "" {
		return assessed(Degraded, v1.ConditionDiskFull, "is running, but %s", full)
	}
	if n := v.NodeOf(t); v1.DiskFaultOf(n).PreventsTasks() {
		return assessed(Degraded, v1.ConditionDiskFault, "is running, but %s", DescribeDiskFault(n))
	}
	if v.ReadyReason(t) == v1.ReasonStopped {
		return assessed(Progressing, v1.ReasonStopped, "was running when warren was stopped on node %s", t.Spec.Node)
	}
	for _, w := range v.WarningsOf(t) {
		if v.StillMatters(w) {
			return assessed(Degraded, w.Reason, "is running, but %s", w.Message).since(w.At)
		}
	}
	if n := v.NodeOf(t); n != nil && n.Status.State == v1.NodeSuspect { // which is no outage until the node is Down
		return assessed(Progressing, string(v1.NodeSuspect), "was running when node %s was last heard", t.Spec.Node)
	}
	return Assessment{}
}

// StillMatters reports whether a warning about a running task is a problem now. Events do not expire, and a task may run for years.
func (v *Input) StillMatters(w Warning) bool {
	if w.Reason == notEnforced || w.Reason == unmounted || w.Reason == outputDropped { // with these the task runs as well as it ever will
		return false
	}
	return isLasting(w.Reason) || v.within(w.At, restartPeriod)
}

func (v *Input) assessUnreadyTask(svc *v1.Service, t *v1.Task) Assessment {
	st := &t.Status
	a := Assessment{Health: Failing, Reason: cmp.Or(st.Reason, v1.ReasonStarting), Message: DescribeProblem(t)}
	retriesPull := st.Phase == v1.TaskPreparing && st.Reason == "" && st.Message != ""
	switch {
	case st.Phase.Terminal():
	case st.Reason == v1.ReasonPullWindow:
		a.Health = Paused
	case policy.ExitedEarly(svc, t), st.Ready && st.Failures == 0:
		a.Reason, a.Message = ReasonExited, "exits with code 0 right after its start"
	case policy.IsPreempted(t):
	case st.Failures >= ManyRestarts:
		a.Reason = v1.ReasonCrashLoop
	case st.Failures > 0:
	case retriesPull:
		a.Reason = v1.ReasonImagePull
	case t.Spec.Node == "" && len(st.Pending) > 0 && !WaitsForStop(t) && !v.awaitsVolume(t):
		a.Reason = "Unschedulable"
	case t.Spec.Node != "" && !slices.Contains(startReasons, st.Reason):
	case v.within(t.Metadata.Created, startTime), v.within(st.StartedAt, startTime):
		a.Health = Progressing
	default:
		a.Health = Degraded
	}
	return a
}

// WaitsForStop reports whether a task gets a node as soon as another one has stopped.
func WaitsForStop(t *v1.Task) bool {
	return v1.WaitsForPredecessor(t) || v1.IsPreempting(t) || len(t.Status.Pending) == 1 && t.Status.Pending[0].Cause == v1.CauseWriter
}

// DescribeDiskFault says what a node with a disk fault cannot do, and why.
func DescribeDiskFault(n *v1.Node) string {
	return "node " + n.Metadata.Name + " " + Inability(n) + ": " + n.Status.DiskFault.Message
}

// DescribeProblem says why a task does not serve, without the parts that change with each attempt.
func DescribeProblem(t *v1.Task) string {
	st := &t.Status
	problem := withoutRestartTime(v1.TaskProblem(t))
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
		if volume := Get[v1.Volume](v, name); volume != nil {
			if a := v.assessData(volume); a.Health == Failing {
				return cmp.Or(a.Cause, volume.Key()), "volume " + name + ": " + a.Message
			}
		}
	}
	n := v.NodeOf(t)
	if n == nil && svc != nil && v.isAnyNodeOut() {
		n = Get[v1.Node](v, v.nodes().Awaited(svc, t))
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
		return n.Key(), DescribeDiskFault(n)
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
		if (NodeBlockage{Blockage: b}).Severity() > 0 {
			return n.Key(), "on node " + n.Metadata.Name + " " + b.Message
		}
	}
	for _, w := range v.WarningsOf(t) {
		if w.Reason == serverSilent {
			return n.Key(), w.Message
		}
	}
	return meta.Key{}, ""
}

func (v *Input) isAnyNodeOut() bool {
	return slices.ContainsFunc(ObjectsOf[v1.Node](v), func(n *v1.Node) bool {
		return n.Status.State == v1.NodeDown || v1.DiskFaultOf(n).PreventsTasks()
	})
}

// nodes returns the nodes and volumes of the cluster.
func (v *Input) nodes() v1.Nodes {
	nodes := v1.Nodes{ByName: map[string]*v1.Node{}, Volume: func(name string) (*v1.Volume, bool) {
		volume := Get[v1.Volume](v, name)
		return volume, volume != nil
	}}
	for _, n := range ObjectsOf[v1.Node](v) {
		nodes.ByName[n.Metadata.Name] = n
	}
	return nodes
}

// renumbered is the exit reason of a task whose node has moved to other networks.
const renumbered = "Renumbered"

// ReasonShimLost is the reason of a host's event about a task whose shim has died or hung. It is about the process that has
// ended, even if it is recorded after the start of the next.
const ReasonShimLost = "ShimLost"

// Reasons of the host that are described here; runtime/host declares them.
const (
	ReasonImagePull = "ImagePull"
	ReasonOOMKilled = "OOMKilled"
	diskLimit       = "DiskLimit"
	lost            = "Lost"
	unhealthy       = "Unhealthy"

	ReasonCheckNotRun = "CheckNotRun"
	unconfirmed       = "Unconfirmed"

	notEnforced   = "NotEnforced"
	unmounted     = "Unmounted"
	serverSilent  = "ServerSilent"
	filesReplaced = "FilesReplaced"
	outputDropped = "OutputDropped"
)

// machine is the source of events of a node about itself and its tasks.
const machine = "machine"

// Warning is a warning from the status of a task, or from an event.
type Warning struct {
	v1.TaskWarning
	At time.Time // of the event
}

// WarningsOf returns the present warning of a task, and then those of its node's events since it started, newest first.
func (v *Input) WarningsOf(t *v1.Task) (out []Warning) {
	if t.Status.Warning.Reason != "" && !keepsCrashing(t) { // that is told with its restarts
		out = append(out, Warning{TaskWarning: t.Status.Warning})
	}
	for _, e := range slices.Backward(v.EventsAbout(taskKey(t.Metadata.Name))) {
		if e.Spec.Type != v1.EventWarning || e.Spec.Source != machine || e.Status.Last.Before(t.Status.StartedAt) {
			continue
		}
		if e.Spec.Reason == ReasonShimLost || isLasting(e.Spec.Reason) { // the status has those that last
			continue
		}
		out = append(out, Warning{v1.TaskWarning{Reason: e.Spec.Reason, Message: e.Status.Message}, e.Status.Last})
	}
	return out
}

// isLasting reports whether a warning is about a state, and not about a moment.
func isLasting(reason string) bool {
	return reason == serverSilent || reason == filesReplaced || reason == deviceMissing || reason == lanUnavailable
}

// deviceMissing is the reason of a host's warning about a device that is unplugged.
const deviceMissing = "DeviceMissing"

// lanUnavailable is the reason of a host's warning about an address on a local network.
const lanUnavailable = "LANUnavailable"

// FullDisk returns which of the task's volumes is on a full disk: error messages of programs rarely say that.
func (v *Input) FullDisk(t *v1.Task) string {
	n := v.NodeOf(t)
	if n == nil || n.Status.DiskFull == "" {
		return ""
	}
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if slices.Contains(n.Status.FullVolumes, name) {
			return "the disk of its volume " + name + " is full"
		}
	}
	return ""
}

// ExitWords returns how the last process of a task ended.
func (v *Input) ExitWords(t *v1.Task) string {
	st := &t.Status
	switch {
	case st.ExitReason == ReasonOOMKilled:
		return cmp.Or(v.LastEvent(t, ReasonOOMKilled), "it was "+killWords(t))
	case st.ExitReason == v1.ReasonEvicted, st.ExitReason == v1.ReasonPreempted:
		return v.describeEviction(t)
	case st.ExitReason == diskLimit:
		return fmt.Sprintf("it was stopped for exceeding its disk limit of %s", v1.Size(t.Spec.Resources.Limits.Disk))
	case st.ExitReason == lost:
		return "it was lost when the machine or its shim went down"
	case st.ExitReason == namespaceLost:
		return "it ended with " + t.Spec.NetworkTask + ", whose namespaces it shares"
	case st.ExitReason == renumbered:
		return "it was stopped since the networks of the cluster have changed"
	case st.ExitReason == unconfirmed:
		return "it was stopped since no manager confirmed that it may write to its share"
	case st.ExitReason == unhealthy:
		return "it was stopped since its startup or liveness check failed"
	case !HasExited(t): // the start may have failed, or the report of the end was lost
		return "the cause is unknown"
	case *st.ExitCode > 128 && *st.ExitCode < 160:
		return fmt.Sprintf("its process was killed by signal %d", *st.ExitCode-128)
	}
	return fmt.Sprintf("its process exited with code %d", *st.ExitCode)
}

// HasExited reports whether a process of a task has ended. A command that cannot be run has an exit code, too.
func HasExited(t *v1.Task) bool {
	neverRan := t.Status.Phase == v1.TaskRejected && t.Status.ExitReason == ""
	return t.Status.ExitCode != nil && !neverRan
}
