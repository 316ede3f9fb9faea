package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/compat"
	"warren.io/warren/runtime/internal/nilmap"
)

// Reasons of the host that are described here; runtime/host declares them.
const (
	imagePull = "ImagePull"
	oomKilled = "OOMKilled"
	diskLimit = "DiskLimit"
	lost      = "Lost"
	unhealthy = "Unhealthy"

	checkNotRun = "CheckNotRun"
	unconfirmed = "Unconfirmed"

	notEnforced   = "NotEnforced"
	unmounted     = "Unmounted"
	serverSilent  = "ServerSilent"
	serverBack    = "ServerBack"
	filesReplaced = "FilesReplaced"
	outputDropped = "OutputDropped"
)

// machine is the source of events of a node about itself and its tasks.
const machine = "machine"

func (s *explainer) task(t *v1.Task) {
	limit := Failing
	if t.Status.Ready && !s.lost(t) || t.Status.Phase == v1.TaskComplete { // its status alone looks good
		limit = Degraded
	}
	if s.assessment.Reason == ReasonRequirementMissing { // which its status does not show
		limit = Progressing
	}
	if a := s.assessment; a.Reason == v1.ReasonWindow || a.Reason == v1.ReasonUpdateLock {
		s.setCause("is not running yet: it %s", a.Message)
	} else {
		s.setCauseUpTo(limit, "%s", s.describeTask(t))
		s.addClosedWindow(t)
	}
	s.addLogLines(t)
	if !strings.Contains(s.Cause, strings.Join(s.Explanations[s.key], "")) {
		s.addExplanations(s.key)
	}
	s.addShortagesOfTasks(t)
	s.addUpdateLocks(t)
	s.addOrigin(t)
	s.events(false)
	s.addNextCommand(t)
	s.addPrivilegeHint(t)
}

// addClosedWindow says that the service of a task may not be updated now.
func (s *explainer) addClosedWindow(t *v1.Task) {
	svc := get[v1.Service](&s.Input, t.Spec.Service)
	if svc == nil {
		return
	}
	if updated := svc.Status.Conditions.Find(v1.ConditionUpdated); updated.Reason == v1.ReasonWindow {
		s.addDetail("the update of its service %s", updated.Message)
	}
}

// describeTask returns the state of a task and its cause as a clause: "is pending: no node fits: ...".
func (s *explainer) describeTask(t *v1.Task) string {
	st := &t.Status
	switch n := s.nodeOf(t); {
	case !t.Metadata.Deleted.IsZero():
		return s.describeStopping(t)
	case wasNotRun(t):
		return "was not run: " + st.Message
	case st.Phase == v1.TaskComplete && !hasExited(t):
		return "has finished successfully " + s.ago(st.FinishedAt)
	case st.Phase == v1.TaskComplete:
		return fmt.Sprintf("has finished successfully, %s, %s", s.exitWords(t), s.ago(st.FinishedAt))
	case st.Phase == v1.TaskFailed:
		return fmt.Sprintf("failed %s and will not be restarted: %s%s", s.ago(st.FinishedAt), s.messageOf(t), policyWords(t))
	case st.Phase == v1.TaskRejected:
		return fmt.Sprintf("can never run on node %s: %s", t.Spec.Node, st.Message)
	case t.Spec.Node == "":
		return s.describePending(t)
	case n == nil:
		return fmt.Sprintf("belongs to node %s, which is gone%s", t.Spec.Node, dataWords(t))
	case n.Status.State != v1.NodeReady:
		return fmt.Sprintf("is on node %s, which is %s: %s%s", t.Spec.Node, strings.ToLower(string(n.Status.State)), s.readyMessage(n), dataWords(t))
	case st.Ready:
		return s.describeRunning(t)
	case st.PID == 0 && v1.DiskFaultOf(n).PreventsTasks(): // whichever step it has reported last
		return "is not running: " + describeDiskFault(n)
	}
	return s.describeNotRunning(t)
}

// dataWords returns why a task waits for a node that is down.
func dataWords(t *v1.Task) string {
	names := meta.SortedKeys(t.Spec.Volumes())
	if paths := t.Spec.DataPaths(); len(names) == 0 && len(paths) > 0 {
		return "; it writes " + strings.Join(paths, " and ") + " on that node"
	}
	if len(names) == 0 && t.Status.ChangedFiles {
		return "; the mounted files that it has changed are on that node"
	}
	if len(names) == 0 {
		return ""
	}
	return "; its data is on that node, in volume " + strings.Join(names, " and ")
}

func (s *explainer) describeStopping(t *v1.Task) string {
	text := fmt.Sprintf("has been terminating for %s", v1.Age(t.Metadata.Deleted, s.Now))
	if d, deed, ok := s.last(s.key, control.Deleted); ok {
		text += ": " + s.reason(d, deed)
	}
	if g := t.Spec.StopGracePeriod; g != nil && t.Status.PID != 0 {
		text += fmt.Sprintf("; its process on node %s has %s to exit", t.Spec.Node, g)
	}
	return text
}

func (v *Input) describePending(t *v1.Task) string {
	words := v.Explanations[taskKey(t.Metadata.Name)]
	hasData := len(t.Spec.HostData)+len(t.Spec.Volumes()) > 0 || t.Metadata.Annotations[v1.AnnotationHome] != ""
	switch {
	case waitsForStop(t):
		return "is pending: it " + t.Status.Pending[0].Message
	case len(words) == 1 && (!hasData || len(t.Status.Pending) == 0): // otherwise Pending says where the data is
		return "is pending: no node fits: " + words[0]
	case len(t.Status.Pending) == 0:
		return "is pending: the scheduler has not processed it yet"
	}
	var reasons []string
	for _, r := range t.Status.Pending {
		reasons = append(reasons, r.Message)
	}
	return "is pending: no node fits: " + strings.Join(reasons, ", ")
}

func (v *Input) describeRunning(t *v1.Task) string {
	text := fmt.Sprintf("has been running on node %s for %s", t.Spec.Node, v1.Age(t.Status.StartedAt, v.Now))
	if t.Status.Restarts > 0 {
		text += fmt.Sprintf(", after %s: %s", count(t.Status.Restarts, "restart"), v.exitWords(t))
	}
	if trouble := v.warning(t); trouble != "" {
		text += ", but " + trouble
	}
	return text
}

// warning returns the last warning of the node about a task since it started, like a process that was killed for lack of memory, or a
// limit that cannot be enforced.
func (v *Input) warning(t *v1.Task) string {
	if fault := v.faultyVolume(t); fault != "" {
		return fault
	}
	if full := v.fullDisk(t); full != "" {
		return full
	}
	if all := v.warnings(t); len(all) > 0 {
		return all[max(0, slices.IndexFunc(all, v.stillMatters))].Message // a harmless one must not hide a problem
	}
	return ""
}

// taskWarning is a warning from the status of a task, or from an event.
type taskWarning struct {
	v1.TaskWarning
	at time.Time // of the event
}

// warnings returns the present warning of a task, and then those of its node's events since it started, newest first.
func (v *Input) warnings(t *v1.Task) (out []taskWarning) {
	if t.Status.Warning.Reason != "" && v.hasWarningInStatus(t) {
		out = append(out, taskWarning{TaskWarning: t.Status.Warning})
	}
	events := v.eventsAbout(taskKey(t.Metadata.Name))
	for i, e := range slices.Backward(events) {
		if e.Spec.Type != v1.EventWarning || e.Spec.Source != machine || e.Status.Last.Before(t.Status.StartedAt) {
			continue
		}
		if e.Spec.Reason == shimLost || isLasting(e.Spec.Reason) && (v.hasWarningInStatus(t) || isWithdrawn(e, events[i+1:])) {
			continue
		}
		out = append(out, taskWarning{v1.TaskWarning{Reason: e.Spec.Reason, Message: e.Status.Message}, e.Status.Last})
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

// fullDisk returns which of the task's volumes is on a full disk: error messages of programs rarely say that.
func (v *Input) fullDisk(t *v1.Task) string {
	n := v.nodeOf(t)
	if n == nil || n.Status.DiskFull == "" {
		return ""
	}
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if slices.Contains(n.Status.FullVolumes, name) || saysVolumeIsFull(n, name) {
			return "the disk of its volume " + name + " is full"
		}
	}
	return ""
}

// describeNotRunning describes a task that does not run on a ready node.
func (s *explainer) describeNotRunning(t *v1.Task) string {
	st := &t.Status
	switch {
	case s.awaitsRecoveredImage(t):
		return fmt.Sprintf("is not running yet: it needs %s, and the images of the backup are still being imported", t.Spec.Image)
	case st.Reason == imagePull && aboutContainer(st.Message):
		return "is not running: the image of its " + st.Message
	case LacksRoom(t):
		return fmt.Sprintf("is not running: its image %s does not fit on node %s: %s", t.Spec.Image, t.Spec.Node, pullError(t))
	case st.Reason == imagePull:
		return fmt.Sprintf("is not running: its image %s cannot be fetched: %s", t.Spec.Image, pullError(t))
	case st.Reason == v1.ReasonPrepared && saysWhatItAwaits(t):
		return fmt.Sprintf("is not running yet: node %s has its image, and it %s", t.Spec.Node, st.Message)
	case st.Reason == v1.ReasonPrepared:
		return fmt.Sprintf("is not running yet: node %s has its image, and starts it once the previous task is gone", t.Spec.Node)
	case st.PID != 0 && (st.Reason == v1.ReasonStarting || st.Reason == v1.ReasonNotReady):
		return s.describeUnready(t)
	case st.Reason == v1.ReasonSidecar:
		return "is running, but is not ready: " + st.Message
	case st.Reason == v1.ReasonInitializing || st.Reason == v1.ReasonDependency:
		return "is not running yet: it " + st.Message + s.describeDependency(t)
	case st.Phase == "" || st.Phase == v1.TaskPending:
		return fmt.Sprintf("is assigned to node %s, whose agent has not picked it up yet", t.Spec.Node)
	case st.Failures > 0:
		text := "is not running: " + asClause(s.messageOf(t)) + inARow(st.Failures)
		if full := s.fullDisk(t); full != "" {
			text += "; " + full
		}
		return text
	case st.Phase == v1.TaskPreparing && st.Message != "" && st.Reason == "":
		return fmt.Sprintf("is not running yet: its image %s is being fetched again%s; the last attempt failed: %s", t.Spec.Image, s.describeImageSource(t),
			pullError(t))
	case st.Message != "":
		return "is not running: " + asClause(s.messageOf(t))
	case st.Phase == v1.TaskPreparing:
		return fmt.Sprintf("is not running yet: its image %s is being fetched%s", t.Spec.Image, s.describeImageSource(t))
	}
	return fmt.Sprintf("is not running yet: it is starting on node %s", t.Spec.Node)
}

// describeUnready describes a running task that does not pass its readiness check.
func (v *Input) describeUnready(t *v1.Task) string {
	st := &t.Status
	problem := ", and its readiness check " + st.Message
	if st.Reason == v1.ReasonNotReady {
		problem = " but gets no connections, because it is not ready: " + st.Message
	}
	for _, w := range v.warnings(t) {
		if w.Reason == checkNotRun && !strings.HasSuffix(problem, w.Message) {
			problem += "; " + v.ago(w.at) + " " + w.Message
		}
	}
	return fmt.Sprintf("has been running on node %s for %s%s", t.Spec.Node, v1.Age(st.StartedAt, v.Now), problem)
}

func inARow(failures int) string {
	if failures < 2 {
		return ""
	}
	return fmt.Sprintf(" (%d failures in a row)", failures)
}

// exitWords returns how the last process of a task ended.
func (v *Input) exitWords(t *v1.Task) string {
	st := &t.Status
	switch {
	case st.ExitReason == oomKilled:
		return cmp.Or(v.lastEvent(t, oomKilled), "it was "+killWords(t))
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
	case !hasExited(t): // the start may have failed, or the report of the end was lost
		return "the cause is unknown"
	case *st.ExitCode > 128 && *st.ExitCode < 160:
		return fmt.Sprintf("its process was killed by signal %d", *st.ExitCode-128)
	}
	return fmt.Sprintf("its process exited with code %d", *st.ExitCode)
}

// hasExited reports whether a process of a task has ended. A command that cannot be run has an exit code, too.
func hasExited(t *v1.Task) bool {
	neverRan := t.Status.Phase == v1.TaskRejected && t.Status.ExitReason == ""
	return t.Status.ExitCode != nil && !neverRan
}

// policyWords returns which setting made the agent give up a task.
func policyWords(t *v1.Task) string {
	if t.Spec.Job != "" {
		return ""
	}
	if t.Spec.Restart.Policy == v1.RestartNever {
		return "; spec.restart.policy is Never"
	}
	if n := t.Spec.Restart.MaxAttempts; n > 0 {
		return fmt.Sprintf("; spec.restart.maxAttempts is %d", n)
	}
	return ""
}

// readyMessage returns the reason for the state of a node. That of a node that is down is written once, so its duration gets old, and
// what it says of tasks is not true of those that wait for the node.
func (v *Input) readyMessage(n *v1.Node) string {
	c := n.Status.Conditions.Find(v1.ConditionReady)
	if n.Status.State != v1.NodeDown || c.Message == "" {
		return cmp.Or(c.Message, "nothing is known about it")
	}
	if !c.TransitionTime.IsZero() && v.Now.Sub(c.TransitionTime) >= time.Minute {
		return "no heartbeat for more than " + v1.Age(c.TransitionTime, v.Now)
	}
	return compat.Silence(c)
}

// addLogLines adds the last log lines of a task with a problem.
func (s *explainer) addLogLines(t *v1.Task) {
	other := otherContainer(t)
	if t.Status.Ready && t.Status.Restarts == 0 || !hasExited(t) && other == "" {
		return
	}
	const quoted = 3
	log := s.logOf(v1.ContainerName(t.Metadata.Name, other))
	for _, line := range log[max(0, len(log)-quoted):] {
		s.addDetail("%s wrote: %s", cmp.Or(other, "it"), line)
	}
}

// logOf returns the last lines of a container. It asks only once, since the node may be slow.
func (s *explainer) logOf(container string) []string {
	if _, asked := s.logs[container]; !asked && s.LastLogLines != nil {
		nilmap.Set(&s.logs, container, s.LastLogLines(container))
	}
	return s.logs[container]
}

// addOrigin adds why the task was created, and why it is on its node.
func (s *explainer) addOrigin(t *v1.Task) {
	if d, deed, ok := s.last(s.key, control.Created); ok {
		s.addDetail("it was created %s because %s", s.ago(d.At), s.reason(d, deed))
	}
	if d, deed, ok := s.last(s.key, control.Changed); ok && t.Spec.Node != "" {
		s.addDetail("%s assigned it to node %s: %s", d.Source, t.Spec.Node, deed.Reason)
	}
}

// addNextCommand adds a command that shows more.
func (s *explainer) addNextCommand(t *v1.Task) {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if volume := get[v1.Volume](&s.Input, name); volume != nil {
			s.addPromotion(volume)
		}
	}
	st := &t.Status
	switch {
	case !st.Ready && s.addRestores(t):
	case s.awaitsRecoveredImage(t):
	case LacksRoom(t):
		s.addWaysToRoom(t.Spec.Node)
	case st.Reason == imagePull:
		s.addMissingImage(t)
		s.addCommand("warrenctl help images")
	case otherContainer(t) != "":
		s.addCommand("warrenctl logs %s -c %s --tail 20", t.Metadata.Name, otherContainer(t))
	case st.Reason == v1.ReasonDependency:
		if on, svc := s.pendingDependency(t); svc != nil {
			s.addCommand("warrenctl why service/%s", on.Service)
		}
	case t.Spec.Node == "" && len(t.Spec.Volumes()) > 0:
		s.addCommand("warrenctl help storage")
	case t.Spec.Node == "":
		s.addCommand("warrenctl describe %s", name(v1.WorkloadOf(t)))
	case s.lost(t):
		s.addCommand("warrenctl why node/%s", t.Spec.Node)
	case hasExited(t) && !(st.Ready && st.Restarts == 0):
		s.addCommand("warrenctl logs %s --tail 20", t.Metadata.Name)
	case st.Reason == v1.ReasonNotReady:
		s.addCommand("warrenctl logs %s --tail 20", t.Metadata.Name)
	case !st.Ready:
		s.addCommand("warrenctl describe task/%s", t.Metadata.Name)
	}
}

// maxDepth is the number of services that wait for each other which an answer follows.
const maxDepth = 5

// pendingDependency returns the dependency that keeps a task from starting.
func (v *Input) pendingDependency(t *v1.Task) (on v1.Dependency, svc *v1.Service) {
	if t.Status.Reason != v1.ReasonDependency {
		return on, nil
	}
	own := v.object(v1.WorkloadOf(t))
	var failed []string
	if service, ok := own.(*v1.Service); ok {
		failed = v1.FailedDependencies(service)
	}
	for _, on := range v1.OnServices(v1.DependenciesOf(own)) {
		svc := get[v1.Service](v, on.Service)
		absent := svc == nil || svc.Status.Desired == 0
		if on.Optional && (absent || slices.Contains(failed, on.Service)) {
			continue
		}
		if absent || !v.isMet(on, svc) {
			return on, svc
		}
	}
	return on, nil
}

// isMet reports whether a service is in the state that a dependency asks for.
func (v *Input) isMet(on v1.Dependency, svc *v1.Service) bool {
	tasks := v.tasks(v1.ByService, on.Service)
	switch on.Condition {
	case v1.DependsCompleted:
		unfinished := func(t *v1.Task) bool { return t.Status.Phase != v1.TaskComplete }
		return len(tasks) > 0 && !slices.ContainsFunc(tasks, unfinished)
	case v1.DependsStarted:
		return slices.ContainsFunc(tasks, func(t *v1.Task) bool { return t.Status.PID != 0 }) || Serves(*v, svc)
	}
	return Serves(*v, svc)
}

// describeDependency returns the state of the service that a task waits for, and whether that can ever change.
func (s *explainer) describeDependency(t *v1.Task) string {
	on, svc := s.pendingDependency(t)
	if svc == nil || s.depth == maxDepth {
		return ""
	}
	if on.Condition == v1.DependsCompleted && svc.Spec.Restart.Policy == v1.RestartAlways {
		return "; that will never happen, since its tasks are always restarted: give it restart: {policy: OnFailure}"
	}
	if svc.Status.Desired == 0 && svc.Status.ObservedGeneration == svc.Metadata.Generation {
		return "; that service has no tasks: " + s.whyNoTasks(svc)
	}
	ill := s.notReady(s.tasks(v1.ByService, on.Service))
	if len(ill) == 0 {
		return ""
	}
	s.depth++
	defer func() { s.depth-- }()
	how := ill[0].Metadata.Name + " " + s.describeTask(ill[0])
	if ill[0].Status.Phase == v1.TaskFailed && ill[0].Spec.Restart.Policy == v1.RestartNever {
		return fmt.Sprintf("; that service has failed, and stays failed until a user changes or restarts service %s: %s", on.Service, how)
	}
	return "; " + how
}
