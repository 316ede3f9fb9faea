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
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) task(t *v1.Task) {
	limit := health.Failing
	if t.Status.Ready && !s.IsLost(t) || t.Status.Phase == v1.TaskComplete { // its status alone looks good
		limit = health.Degraded
	}
	if s.assessment.Reason == health.ReasonRequirementMissing { // which its status does not show
		limit = health.Progressing
	}
	if a := s.assessment; a.Reason == v1.ReasonWindow || a.Reason == v1.ReasonUpdateLock {
		s.setCause("is not running yet: it %s", a.Message)
	} else {
		s.setCauseUpTo(limit, "%s", s.describeTask(t))
		s.addClosedWindow(t)
	}
	s.addLogLines(t)
	if !s.tells(strings.Join(s.Explanations[s.key], "")) {
		s.addExplanations(s.key)
	}
	s.addLostWrites(t)
	s.addShortagesOfTasks(t)
	s.addUpdateLocks(t)
	s.addOrigin(t)
	s.events(false)
	s.addNextCommand(t)
	s.addPrivilegeHint(t)
}

// addClosedWindow says that the service of a task may not be updated now.
func (s *explainer) addClosedWindow(t *v1.Task) {
	svc := health.Get[v1.Service](&s.Input, t.Spec.Service)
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
	switch n := s.NodeOf(t); {
	case !t.Metadata.Deleted.IsZero():
		return s.describeStopping(t)
	case wasNotRun(t):
		return "was not run: " + st.Message
	case st.Phase == v1.TaskComplete && !health.HasExited(t):
		return "has finished successfully " + s.ago(st.FinishedAt)
	case st.Phase == v1.TaskComplete:
		return fmt.Sprintf("has finished successfully, %s, %s", s.ExitWords(t), s.ago(st.FinishedAt))
	case st.Phase == v1.TaskFailed && st.Reason == v1.StopRequested:
		return "was stopped on request " + s.ago(st.FinishedAt) + ", and keeps its files"
	case st.Phase == v1.TaskFailed:
		return fmt.Sprintf("failed %s and will not be restarted: %s%s", s.ago(st.FinishedAt), st.Message, policyWords(t))
	case st.Phase == v1.TaskRejected:
		return fmt.Sprintf("can never run on node %s: %s", t.Spec.Node, st.Message)
	case t.Spec.Node == "":
		return s.describePending(t)
	case n == nil:
		return fmt.Sprintf("belongs to node %s, which is gone%s", t.Spec.Node, s.dataWords(t))
	case n.Status.State != v1.NodeReady:
		return fmt.Sprintf("is on node %s, which is %s: %s%s", t.Spec.Node, strings.ToLower(string(n.Status.State)), s.readyMessage(n), s.dataWords(t))
	case st.Ready:
		return s.describeRunning(t)
	case st.PID == 0 && v1.DiskFaultOf(n).PreventsTasks(): // whichever step it has reported last
		return "is not running: " + health.DescribeDiskFault(n)
	}
	return s.describeNotRunning(t)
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

func (s *explainer) describePending(t *v1.Task) string {
	words := s.Explanations[taskKey(t.Metadata.Name)]
	hasData := len(t.Spec.HostData)+len(t.Spec.Volumes()) > 0 || t.Metadata.Annotations[v1.AnnotationHome] != ""
	switch {
	case health.WaitsForStop(t):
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

func (s *explainer) describeRunning(t *v1.Task) string {
	text := fmt.Sprintf("has been running on node %s for %s", t.Spec.Node, v1.Age(t.Status.StartedAt, s.Now))
	if t.Status.Restarts > 0 {
		text += fmt.Sprintf(", after %s: %s", count(t.Status.Restarts, "restart"), s.ExitWords(t))
	}
	if trouble := s.warning(t); trouble != "" {
		text += ", but " + trouble
	}
	return text
}

// warning returns the last warning of the node about a task since it started, like a process that was killed for lack of memory, or a
// limit that cannot be enforced.
func (s *explainer) warning(t *v1.Task) string {
	if fault := s.FaultyVolume(t); fault != "" {
		return fault
	}
	if full := s.FullDisk(t); full != "" {
		return full
	}
	if all := s.WarningsOf(t); len(all) > 0 {
		return all[max(0, slices.IndexFunc(all, s.StillMatters))].Message // a harmless one must not hide a problem
	}
	return ""
}

// describeNotRunning describes a task that does not run on a ready node.
func (s *explainer) describeNotRunning(t *v1.Task) string {
	st := &t.Status
	switch {
	case s.awaitsRecoveredImage(t):
		return fmt.Sprintf("is not running yet: it needs %s, and the images of the backup are still being imported", t.Spec.Image)
	case st.Reason == health.ReasonImagePull && health.AboutContainer(st.Message):
		return "is not running: the image of its " + st.Message
	case policy.LacksRoom(t):
		return fmt.Sprintf("is not running: its image %s does not fit on node %s: %s", t.Spec.Image, t.Spec.Node, pullError(t))
	case st.Reason == health.ReasonImagePull:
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
		text := "is not running: " + health.AsClause(st.Message) + inARow(st.Failures)
		if full := s.FullDisk(t); full != "" {
			text += "; " + full
		}
		return text
	case st.Phase == v1.TaskPreparing && st.Message != "" && st.Reason == "":
		return fmt.Sprintf("is not running yet: its image %s is being fetched again%s; the last attempt failed: %s", t.Spec.Image, s.describeImageSource(t),
			pullError(t))
	case st.Message != "":
		return "is not running: " + health.AsClause(st.Message)
	case st.Phase == v1.TaskPreparing:
		return fmt.Sprintf("is not running yet: its image %s is being fetched%s", t.Spec.Image, s.describeImageSource(t))
	}
	return fmt.Sprintf("is not running yet: it is starting on node %s", t.Spec.Node)
}

// describeUnready describes a running task that does not pass its readiness check.
func (s *explainer) describeUnready(t *v1.Task) string {
	st := &t.Status
	problem := ", and its readiness check " + st.Message
	if st.Reason == v1.ReasonNotReady {
		problem = " but gets no connections, because it is not ready: " + st.Message
	}
	for _, w := range s.WarningsOf(t) {
		if w.Reason == health.ReasonCheckNotRun && !strings.HasSuffix(problem, w.Message) {
			problem += "; " + s.ago(w.At) + " " + w.Message
		}
	}
	return fmt.Sprintf("has been running on node %s for %s%s", t.Spec.Node, v1.Age(st.StartedAt, s.Now), problem)
}

func inARow(failures int) string {
	if failures < 2 {
		return ""
	}
	return fmt.Sprintf(" (%d failures in a row)", failures)
}

// policyWords returns which setting made the agent give up a task.
func policyWords(t *v1.Task) string {
	if t.Spec.Job != "" {
		return ""
	}
	if t.Spec.Restart.Policy == v1.RestartNever {
		return "; spec.restart.policy is Never"
	}
	if v1.RunsOnce(t) {
		return "; its Compose file has no restart"
	}
	if n := t.Spec.Restart.MaxAttempts; n > 0 {
		return fmt.Sprintf("; spec.restart.maxAttempts is %d", n)
	}
	return ""
}

// readyMessage returns the reason for the state of a node. That of a node that is down is written once, so its duration gets old, and
// what it says of tasks is not true of those that wait for the node.
func (s *explainer) readyMessage(n *v1.Node) string {
	c := n.Status.Conditions.Find(v1.ConditionReady)
	if n.Status.State != v1.NodeDown || c.Message == "" {
		return cmp.Or(c.Message, "nothing is known about it")
	}
	if !c.TransitionTime.IsZero() && s.Now.Sub(c.TransitionTime) >= time.Minute {
		return "no heartbeat for more than " + v1.Age(c.TransitionTime, s.Now)
	}
	return policy.Silence(c)
}

// addLogLines adds the last log lines of a task with a problem.
func (s *explainer) addLogLines(t *v1.Task) {
	other := health.OtherContainer(t)
	if t.Status.Ready && t.Status.Restarts == 0 || !health.HasExited(t) && other == "" {
		return
	}
	const quoted = 3
	for _, line := range FoldLast(s.logOf(v1.ContainerName(t.Metadata.Name, other)), quoted) {
		s.addDetail("%s wrote: %s", cmp.Or(other, "it"), line)
	}
}

// logOf returns the last lines of a container. It asks only once, since the node may be slow.
func (s *explainer) logOf(container string) []string {
	if _, asked := s.logs[container]; !asked && s.LastLogLines != nil {
		meta.SetEntry(&s.logs, container, s.LastLogLines(container))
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
		if volume := health.Get[v1.Volume](&s.Input, name); volume != nil {
			s.addPromotion(volume)
		}
	}
	st := &t.Status
	switch {
	case !st.Ready && s.addRestores(t):
	case s.awaitsRecoveredImage(t):
	case policy.LacksRoom(t):
		s.addWaysToRoom(t.Spec.Node)
	case st.Reason == health.ReasonImagePull:
		s.addMissingImage(t)
		s.addCommand("warrenctl help images")
	case health.OtherContainer(t) != "":
		s.addCommand("warrenctl logs %s -c %s --tail 20", t.Metadata.Name, health.OtherContainer(t))
	case st.Reason == v1.ReasonDependency:
		if on, svc := s.pendingDependency(t); svc != nil {
			s.addCommand("warrenctl why service/%s", on.Service)
		}
	case t.Spec.Node == "" && len(t.Spec.Volumes()) > 0:
		s.addCommand("warrenctl help storage")
	case t.Spec.Node == "":
		s.addCommand("warrenctl describe %s", name(v1.WorkloadOf(t)))
	case s.IsLost(t):
		s.addCommand("warrenctl why node/%s", t.Spec.Node)
	case health.HasExited(t) && !(st.Ready && st.Restarts == 0):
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
func (s *explainer) pendingDependency(t *v1.Task) (on v1.Dependency, svc *v1.Service) {
	if t.Status.Reason != v1.ReasonDependency {
		return on, nil
	}
	own := s.Object(v1.WorkloadOf(t))
	var failed []string
	if service, ok := own.(*v1.Service); ok {
		failed = v1.FailedDependencies(service)
	}
	for _, on := range v1.OnServices(v1.DependenciesOf(own)) {
		svc := health.Get[v1.Service](&s.Input, on.Service)
		absent := svc == nil || svc.Status.Desired == 0
		if on.Optional && (absent || slices.Contains(failed, on.Service)) {
			continue
		}
		if absent || !s.isMet(on, svc) {
			return on, svc
		}
	}
	return on, nil
}

// isMet reports whether a service is in the state that a dependency asks for.
func (s *explainer) isMet(on v1.Dependency, svc *v1.Service) bool {
	tasks := s.Tasks(v1.ByService, on.Service)
	switch on.Condition {
	case v1.DependsCompleted:
		unfinished := func(t *v1.Task) bool { return t.Status.Phase != v1.TaskComplete }
		return len(tasks) > 0 && !slices.ContainsFunc(tasks, unfinished)
	case v1.DependsStarted:
		return slices.ContainsFunc(tasks, func(t *v1.Task) bool { return t.Status.PID != 0 }) || health.Serves(s.Input, svc)
	}
	return health.Serves(s.Input, svc)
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
		return "; that service has no tasks: " + s.WhyNoTasks(svc)
	}
	ill := s.notReady(s.Tasks(v1.ByService, on.Service))
	if len(ill) == 0 {
		return ""
	}
	s.depth++
	defer func() { s.depth-- }()
	how := ill[0].Metadata.Name + " " + s.describeTask(ill[0])
	if ill[0].Status.Phase == v1.TaskFailed && !policy.IsRetried(ill[0]) {
		return fmt.Sprintf("; that service has failed, and stays failed until a user changes or restarts service %s: %s", on.Service, how)
	}
	return "; " + how
}
