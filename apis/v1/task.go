package v1

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Task is an instance of a service or a job on a node. Its template and its node never change.
type Task = meta.Resource[TaskSpec, TaskStatus]

// TaskSpec is written by the reconciler or the job controller, and Node by the scheduler.
type TaskSpec struct {
	// Service is the name of the service, or that of the job followed by .job.
	Service string `json:"service"`
	// Slot is the number of the replica, from 1; 0 for a global service. The tasks of a job are numbered.
	Slot int `json:"slot,omitempty"`
	// OnlyNode is the node to which the task of a global service belongs.
	OnlyNode string `json:"onlyNode,omitempty"`
	// TemplateHash identifies the template of the task.
	TemplateHash string `json:"templateHash"`
	TaskTemplate
	// ImageDigest pins the image. It is empty in the first task of a template if that has to resolve the tag.
	ImageDigest string `json:"imageDigest,omitempty"`
	// Platforms are the platforms of the image, like linux/amd64; empty while unknown.
	Platforms []string `json:"platforms,omitempty"`
	// Sources are the Secrets and Configs that the task uses, and their versions.
	Sources []Source `json:"sources,omitempty"`
	// SlotVolumes are the volumes that belong to the slot of the task.
	SlotVolumes []string `json:"slotVolumes,omitempty"`
	// HostData are the host paths that earlier tasks of the slot have written. The task does not start on a machine that
	// lacks this data.
	HostData []string `json:"hostData,omitempty"`
	// Earlier is what the task runs again if the change that created it is not confirmed.
	Earlier *Earlier `json:"earlier,omitempty"`
	// Tried is set instead if the trial replaces a run that had completed, such as a migration.
	Tried *TriedRun `json:"tried,omitempty"`
	// NetworkTask is the task of the service in networkOf, ipcOf or pidOf whose namespaces this one shares.
	NetworkTask string `json:"networkTask,omitempty"`
	// Job is the name of the job, if the task belongs to one.
	Job string `json:"job,omitempty"`
	// Networks are the networks of the job.
	Networks []string `json:"networks,omitempty"`
	// Egress is that of the service or job. Like internal, it follows them while the task runs.
	Egress *Egress `json:"egress,omitempty"`
	// DependsOn are the services that the task of a job waits for.
	DependsOn []Dependency `json:"dependsOn,omitempty"`
	// Priority is the priority of the job.
	Priority int `json:"priority,omitempty"`
	// Eviction is that of the job.
	Eviction EvictionPolicy `json:"eviction,omitempty"`
	// Debug is that of the job.
	Debug *DebugTarget `json:"debug,omitempty"`
	// Stop is why the task has to end. Unlike a deleted task it keeps its status.
	Stop string `json:"stop,omitempty"`
	// RunRequest is the last request of the service to stop, start or restart its tasks in place. Since 0.2.7.
	RunRequest RunRequest `json:"runRequest,omitzero"`
	// Node is where the task runs; empty until it is scheduled.
	Node string `json:"node,omitempty"`
}

// AllSources returns the Secrets and Configs that the task uses, including those of its earlier template.
func (s *TaskSpec) AllSources() []Source {
	if s.Earlier == nil {
		return s.Sources
	}
	return slices.Concat(s.Sources, s.Earlier.Sources)
}

// TaskPhase is the progress of a task. It goes back only when a RunRequest starts a task that has ended.
type TaskPhase string

// The phases of a task. A restart on the same node does not change the phase.
const (
	TaskPending   TaskPhase = "Pending"
	TaskPreparing TaskPhase = "Preparing" // fetching the image
	TaskStarting  TaskPhase = "Starting"
	TaskRunning   TaskPhase = "Running"
	TaskComplete  TaskPhase = "Complete" // ended, and its restart policy does not restart it
	TaskFailed    TaskPhase = "Failed"   // failed, and is not restarted
	TaskRejected  TaskPhase = "Rejected" // cannot run on its node
)

// Terminal reports whether a task in this phase has ended. Only a RunRequest starts it again.
func (p TaskPhase) Terminal() bool {
	return p == TaskComplete || p == TaskFailed || p == TaskRejected
}

// TaskStatus is written by the agent, Pending and DisplacedBy by the scheduler, and Released and Announced by the vip controller.
type TaskStatus struct {
	// Phase is the progress of the task. It goes back only if a user starts a task that has ended.
	Phase TaskPhase `json:"phase,omitempty"`
	// Ready reports whether the process runs and passes its readiness check, if it has one.
	Ready bool `json:"ready"`
	// Restarts is the number of restarts, Failures the number of failures in a row.
	Restarts int `json:"restarts"`
	Failures int `json:"failures,omitempty"`
	// Initialized is the number of init containers that have succeeded.
	Initialized int `json:"initialized,omitempty"`
	// Reason is a word that says why the task is not ready, Message a sentence.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Pending says why no node was chosen yet, with one entry for each cause.
	Pending []PendingReason `json:"pending,omitempty"`
	// DisplacedBy is the pending task for which this one has to stop.
	DisplacedBy string `json:"displacedBy,omitempty"`

	// StopRequest is set by the reconciler while it waits to stop a task with an update lock.
	StopRequest StopRequest `json:"stopRequest,omitzero"`
	// UpdateLock is reported only while something waits to stop the task.
	UpdateLock LockState `json:"updateLock,omitempty"`

	// Released is set on a task that is being deleted when it gets no more connections and may be stopped.
	Released bool `json:"released,omitempty"`

	// ImageDigest is the digest of the running image, Platforms are its platforms.
	ImageDigest string   `json:"imageDigest,omitempty"`
	Platforms   []string `json:"platforms,omitempty"`
	// ContainerImages are the tags of init containers and sidecars with what they resolved to.
	ContainerImages PinnedImages `json:"containerImages,omitempty"`
	// ImageFallback says why a tag was resolved from the cache of the cluster, and not by its registry.
	ImageFallback string `json:"imageFallback,omitempty"`
	// RoomNeeded is how much free disk space the node needs, while an image of the task does not fit.
	RoomNeeded meta.Bytes `json:"roomNeeded,omitempty"`
	// Warning is what impairs the running task now, although it may be ready.
	Warning TaskWarning `json:"warning,omitzero"`
	// Address is the IP address of the task.
	Address string `json:"address,omitempty"`
	// Announced is the address, once all nodes know to which networks it belongs. A task on named networks waits for that if there are
	// other nodes.
	Announced string `json:"announced,omitempty"`
	// Fence is a digest of the limits that the node enforces: internal, egress and the closed ranges of the cluster.
	Fence string `json:"fence,omitempty"`
	// Devices are the devices that the task has now: paths on the node, or full names of CDI.
	Devices []string `json:"devices,omitempty"`
	// Unmounted are the paths that the image declares as volumes, and at which the task has no mount.
	Unmounted []string `json:"unmounted,omitempty"`
	// ExposedPorts are the ports that the image declares, like 80/tcp, for the Docker socket. They are reported only while
	// the cluster has dockerAccess.
	ExposedPorts []string `json:"exposedPorts,omitempty"`
	// ChangedFiles reports whether its replica has data on the node, in a writable Secret or Config.
	ChangedFiles bool `json:"changedFiles,omitempty"`
	// PID is the process ID of its first process on the node.
	PID int `json:"pid,omitempty"`
	// StartedAt is when the last process started, FinishedAt when the last one ended.
	StartedAt  time.Time `json:"startedAt,omitzero"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// ExitCode and ExitReason are those of the last process that ended.
	ExitCode   *int   `json:"exitCode,omitempty"`
	ExitReason string `json:"exitReason,omitempty"`
}

// TaskWarning is a problem of a running task that lasts for a time.
type TaskWarning struct {
	// Reason is ServerSilent if a file server does not answer, or FilesReplaced if new Secrets or Configs cannot be
	// passed to the task.
	Reason string `json:"reason,omitempty"`
	// Message describes the problem.
	Message string `json:"message,omitempty"`
}

// PendingReason is why a number of nodes cannot run a task: {memory, 2, "2 nodes lack memory"}.
type PendingReason struct {
	// Cause is a word, Nodes the number of nodes, Message a sentence.
	Cause   string `json:"cause"`
	Nodes   int    `json:"nodes"`
	Message string `json:"message"`
}

// CauseHostPath is the cause of a pending task that mounts a host path which nodes do not allow.
const CauseHostPath = "hostPath"

// CausePredecessor is the cause of a pending task for which a node has room, but whose predecessor has to stop first.
const CausePredecessor = "predecessor"

// CauseWriter is the cause of a pending task for which a node has room, but whose storage a departing task of another
// service or job can still write.
const CauseWriter = "writer"

// WaitsForPredecessor reports whether a task gets a node as soon as its predecessor has stopped.
func WaitsForPredecessor(t *Task) bool {
	return t.Spec.Node == "" && len(t.Status.Pending) == 1 && t.Status.Pending[0].Cause == CausePredecessor
}

// SameSlot reports whether two tasks belong to the same slot of a service, so that one succeeds the other.
func SameSlot(a, b *Task) bool {
	x, y := &a.Spec, &b.Spec
	return x.Slot == y.Slot && x.OnlyNode == y.OnlyNode && (x.Slot != 0 || x.OnlyNode != "") && x.Service == y.Service &&
		a.Metadata.Owner.UID == b.Metadata.Owner.UID && a.Metadata.Name != b.Metadata.Name
}

// AnnotationTriedNodes on a Task lists the nodes that could not pull its image for earlier tasks of its slot, the latest one last.
const AnnotationTriedNodes = "warren.io/tried-nodes"

// TriedNodes returns the nodes in AnnotationTriedNodes.
func TriedNodes(t *Task) []string {
	if names := t.Metadata.Annotations[AnnotationTriedNodes]; names != "" {
		return strings.Split(names, ",")
	}
	return nil
}

// AnnotationFollowsOn on a Task is the only node that it may get. If its predecessor is there, that has to stop first.
const AnnotationFollowsOn = "warren.io/follows-on"

// AnnotationHome on a Task is like AnnotationFollowsOn, but lets it start beside its predecessor.
const AnnotationHome = "warren.io/home"

// RequiredNode returns the only node that a task may get whatever its volumes say, or "".
func RequiredNode(t *Task) string {
	return cmp.Or(t.Spec.OnlyNode, t.Metadata.Annotations[AnnotationFollowsOn], t.Metadata.Annotations[AnnotationHome])
}

// Reasons in the status of a task, in addition to those of the host.
const (
	ReasonCrashLoop   = "CrashLoop"   // failed several times in a row, and waits for the next start
	ReasonMaxAttempts = "MaxAttempts" // failed as often as the restart policy allows
	ReasonStopping    = "Stopping"    // being deleted

	// ReasonUndelivered: a Secret or Config of the task is not on its node yet.
	ReasonUndelivered = "Undelivered"

	// ReasonDependency: a service that the task depends on is not there yet.
	ReasonDependency = "Dependency"
	// ReasonInitializing: an init container has not succeeded yet, or a sidecar does not run yet.
	ReasonInitializing = "Initializing"
	// ReasonSidecar: the task runs, but not all of its sidecars do.
	ReasonSidecar = "SidecarDown"

	// ReasonDevice: another task on the node has the requested device.
	ReasonDevice = "DeviceTaken"

	// ReasonNodeLabel: a variable of the task needs a label that its node lacks.
	ReasonNodeLabel = "NodeLabelMissing"

	// ReasonForbidden: the task needs a permission that the cluster does not allow.
	ReasonForbidden = "Forbidden"

	// ReasonTakenBack: the task was rolled back, since nobody has confirmed the change.
	ReasonTakenBack = "TakenBack"

	// ReasonImageVolumes is set by the host: the image of a Compose service declares volumes, which the successor of the task gets.
	ReasonImageVolumes = "ImageVolumes"

	// ReasonHostDataMissing is set by the host: the machine lacks what earlier tasks have written to a host path.
	ReasonHostDataMissing = "HostDataMissing"

	// ReasonPrepared is set by the host: the image is there, but the task waits for its predecessor to make room.
	ReasonPrepared = "Prepared"
	// ReasonImagePull is set by the host: the image could not be pulled. The host tries again.
	ReasonImagePull = "ImagePull"
	// ReasonPullWindow is set by the host: the image is fetched when the pull window opens.
	ReasonPullWindow = "PullWindow"

	// ReasonPlatformMismatch is set by the host: the image does not support the platform of the machine.
	ReasonPlatformMismatch = "PlatformMismatch"
	// ReasonStarting and ReasonNotReady are set by the host: the process runs, and has not passed its readiness check yet, or fails
	// it.
	ReasonStarting = "Starting"
	ReasonNotReady = "NotReady"
)

// FetchesImage reports whether a task gets its image, which may take as long as it needs, and waits for the pull window.
func FetchesImage(t *Task) bool {
	return t.Status.Phase == TaskPreparing && (t.Status.Reason == "" || t.Status.Reason == ReasonPullWindow)
}

// Kind implements meta.Spec.
func (*TaskSpec) Kind() string { return "Task" }

// Default implements meta.Spec.
func (s *TaskSpec) Default() { s.TaskTemplate.Default() }

// Validate implements meta.Spec.
func (s *TaskSpec) Validate(p *meta.Problems, at string) {
	s.TaskTemplate.Validate(p, at)
	if s.Service == "" {
		p.Add(at+".service", "is required")
	}
}

// taskHostedOn returns the node whose agent holds a task.
func taskHostedOn(o meta.Object) meta.Key {
	if node := o.(*Task).Spec.Node; node != "" {
		return meta.Key{Kind: "Node", Name: node}
	}
	return meta.Key{}
}

// ByAwaitedEnd is the index of the tasks for whose end others may wait: those that are deleted or asked to stop, and
// migrations. Its only value is "".
const ByAwaitedEnd = "awaitedEnd"

func taskIndex(o meta.Object) []meta.IndexEntry {
	t := o.(*Task)
	out := []meta.IndexEntry{{Index: ByNode, Value: t.Spec.Node}, {Index: ByService, Value: t.Spec.Service}}
	isLeaving := !t.Metadata.Deleted.IsZero() || !t.Status.StopRequest.Deadline.IsZero()
	if isLeaving || t.Metadata.Annotations[AnnotationAwaitedBy] != "" {
		out = append(out, meta.IndexEntry{Index: ByAwaitedEnd})
	}
	for _, s := range t.Spec.AllSources() {
		out = append(out, meta.IndexEntry{Index: BySource, Value: s.Key().String()})
	}
	for _, name := range ServicesNeededBy(t) {
		out = append(out, meta.IndexEntry{Index: BySource, Value: meta.Key{Kind: "Service", Name: name}.String()})
	}
	return out
}

var taskColumns = []meta.Column{
	column("STATUS", func(t *Task, _ time.Time) string { return TaskSummary(t) }),
	column("RESTARTS", func(t *Task, _ time.Time) string { return fmt.Sprint(t.Status.Restarts) }),
	column("NODE", func(t *Task, _ time.Time) string { return t.Spec.Node }),
	column("ADDRESS", func(t *Task, _ time.Time) string { return t.Status.Address }),
	column("AGE", func(t *Task, now time.Time) string { return Age(t.Metadata.Created, now) }),
	wideColumn("IMAGE", func(t *Task, _ time.Time) string { return t.Spec.Image }),
	wideColumn("DIGEST", func(t *Task, _ time.Time) string { return shortDigest(t.Status.ImageDigest) }),
	wideColumn("PID", func(t *Task, _ time.Time) string { return strings.TrimPrefix(fmt.Sprint(t.Status.PID), "0") }),
	wideColumn("MESSAGE", func(t *Task, _ time.Time) string { return TaskProblem(t) }),
}

// TaskProblem returns a sentence that says why a task does not run, as far as known, or "" if it does.
func TaskProblem(t *Task) string {
	if t.Status.Ready {
		return ""
	}
	var causes []string
	for _, r := range t.Status.Pending {
		causes = append(causes, r.Message)
	}
	switch {
	case len(causes) > 0:
		return strings.Join(causes, ", ")
	case t.Status.Message != "":
		return t.Status.Message
	}
	return t.Status.Reason
}

// TaskSummary returns the state of a task in one word.
func TaskSummary(t *Task) string {
	s := t.Status
	switch {
	case !t.Metadata.Deleted.IsZero():
		return "Stopping"
	case s.Phase == "":
		return string(TaskPending)
	case s.Reason != "" && !s.Ready && s.Phase != TaskPending:
		return s.Reason
	}
	return string(s.Phase)
}
