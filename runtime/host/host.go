// Package host declares what agents may ask of a machine. The packages below it implement that, and nothing else touches the machine.
//
// Every interface for agents takes the whole desired state and returns at once. The work goes on inside the host, which calls its OnChange function
// when an observation has changed. Asking for the same state again is free, so a caller may do so at any time.
package host

import (
	"context"
	"errors"
	"net/netip"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// ErrNotReady is returned until the host has examined the machine once: nobody may act on what it does not know yet.
var ErrNotReady = errors.New("host is still discovering what runs on this machine")

// ErrNotFound is returned for an image or log that this host does not have.
var ErrNotFound = errors.New("not found on this host")

// ErrArriving means that something is not here yet, but on its way.
var ErrArriving = errors.New("on its way to this host")

// Tasks runs containers.
type Tasks interface {
	// Set replaces the whole desired state. A task that is not in want is stopped with its own signal and grace period, and then removed with
	// everything that belonged to it. A task with a higher Attempt than the one observed is restarted after the exited one was cleaned up. A task
	// whose (Name, UID, Attempt) exists is left alone, whether running or exited.
	Set(ctx context.Context, want []Task) error
	// Observe returns the existing containers, sorted by name. It reads memory only, and returns ErrNotReady before the first look at the machine.
	Observe(ctx context.Context) ([]State, error)
}

// Task is a container that should exist. It is a plain value: equal Tasks ask for the same.
type Task struct {
	Name    string // unique on this node, also the ID of the container
	UID     int64  // of the Task resource; another UID under the same name is another task
	Service string // for labels, logs and the default host name
	// Within is the task that this container belongs to, as a sidecar or init container: it shares that task's network and host name. It is empty
	// for the main container.
	Within string
	Slot   int // for the templates of configs; 0 in a global service
	// Attempt counts the starts of this task's process, from 1. Attempt 0 pulls the image and starts nothing: the State is Pulling with the Reason
	// Prepared when the image is there. Failures is the number of failed attempts in a row before this one. The caller sets both; the host stores
	// them with the container and returns them in State.
	Attempt, Failures int
	// Earlier marks a task that runs its earlier specification, because a change was rolled back. It is set by the caller, too.
	Earlier bool
	// Ended stops the process if it runs, and starts none. The container gives up its address and files, and keeps its State and logs.
	// One that had not ended by itself has the Reason Stopped.
	Ended bool
	// MayResume lets a container that is Ended keep all that it holds between two attempts, since another one may follow.
	MayResume bool
	// StopGrace, if not nil, is the grace period of the process that Ended or a higher Attempt stops.
	StopGrace *time.Duration
	// KeepFiles keeps what the container has written to its root file system from one attempt to the next.
	KeepFiles bool
	// NeedsImageVolumes starts nothing if the image declares a volume at which the template has no mount. The State is then Pulling with the
	// Reason ImageVolumes.
	NeedsImageVolumes bool
	// Healthcheck is the readiness check if the image has a HEALTHCHECK, and the template has no other check. It may be nil.
	Healthcheck *v1.Readiness
	// NetworkOf is another task in whose network namespace the container runs, or "".
	NetworkOf string
	// DockerID is the ID that a task with a Docker socket has there.
	DockerID string
	// WideSubnet asks for WideNetwork.AttachWide. It has no effect once the task has an address.
	WideSubnet bool
	// Namespaces are the other namespaces that it has from another task.
	Namespaces SharedNamespaces
	// DependsOn are the services whose tasks stop after this one when the machine shuts down.
	DependsOn []string
	// NeedsAdmission gives the container its address, and starts its process only when Admitted is that address. Until then the State is
	// Creating with AwaitsAdmission.
	NeedsAdmission bool
	Admitted       netip.Addr
	// CreateHostPaths are the host paths that are created as directories if they are missing.
	CreateHostPaths []string
	// HostData are host paths that earlier tasks have written. If this machine has never had one of them and nothing is
	// there, the State is Pulling with the Reason HostDataMissing until something is.
	HostData []string
	// Origin is stored with the log.
	Origin LogOrigin
	// OwnerUID is that of the service or job, by which the history tells it from an earlier one of the same name.
	OwnerUID int64
	// Standing decides who gives way in a shortage. A change of it is no change of the container.
	Standing Standing
	// TakeUpdateLock takes the update lock as soon as the program does not hold it. It is no change of the container.
	TakeUpdateLock bool
	// MustFinish marks a job or a migration, which the restore of a snapshot waits for.
	MustFinish bool

	Template    v1.TaskTemplate // image, command, resources ... as the user wrote them
	ImageDigest string          // pinned digest "sha256:...", or "" to resolve Template.Image here
	PullPolicy  v1.PullPolicy
	LastDigest  string            // what the tag meant last in the cluster, for the case that no registry answers; may be ""
	Labels      map[string]string // of the container
	// Sources are the Secrets and Configs that the template names, in its order. A new version replaces the files of mounts that follow their
	// source while the task runs; everything else uses it from the next attempt.
	Sources []Source
	// Volumes are those that the template mounts. They are used when an attempt starts.
	Volumes []Volume
}

// Standing is what the cluster knows about the rank of a task. Priority and Needed are those of v1.Claim.
type Standing struct {
	Priority int
	Needed   bool
	Exempt   bool // it has opted out of eviction
}

// Source is a Secret or Config as it was delivered to this node, still encrypted. The host decrypts it only for the task.
type Source struct {
	v1.Source
	Sealed string
}

// Phase is the progress of an attempt.
type Phase string

// Phases of an attempt, in their order. Stopping can follow any of the first four.
const (
	Pulling  Phase = "Pulling"  // the image is being pulled or unpacked; Message has the progress or the last error
	Creating Phase = "Creating" // network, root file system and container are being created
	Running  Phase = "Running"
	Exited   Phase = "Exited"   // the process has exited: ExitCode, OOMKilled
	Failed   Phase = "Failed"   // this attempt could not be started: Reason, Message
	Rejected Phase = "Rejected" // this task can never run on this host: Reason, Message
	Stopping Phase = "Stopping" // no longer wanted; its State disappears when it is completely removed
)

// Reasons in a State that others act on.
const (
	ReasonImagePull        = "ImagePull"        // the image cannot be pulled; the host retries with backoff
	ReasonPlatformMismatch = "PlatformMismatch" // the image has no variant for this machine; Platforms lists those it has
	ReasonInvalidSpec      = "InvalidSpec"      // e.g. unknown user, command not found, working directory missing
	ReasonStartFailed      = "StartFailed"      // any other error before the process ran
	ReasonOOMKilled        = "OOMKilled"
	ReasonDiskLimit        = "DiskLimit"   // stopped, because it exceeded its disk limit
	ReasonUnhealthy        = "Unhealthy"   // stopped, because its startup or liveness check failed
	ReasonUnconfirmed      = "Unconfirmed" // stopped, because no manager confirmed any more that it may write to a share
	ReasonStopped          = "Stopped"     // see Task.Ended
	ReasonExited           = "Exited"
	ReasonLost             = "Lost" // the container disappeared, or the machine was restarted
)

// Reasons of a Running task that is not ready. A ready one has none.
const (
	ReasonStarting  = "Starting"  // it has not passed its check yet, and its start period is not over
	ReasonNotReady  = "NotReady"  // it does not pass its check
	ReasonUnchecked = "Unchecked" // readiness as before: this host has restarted and not checked it yet
)

// State is the observed state of a container.
type State struct {
	Name              string
	Within            string // as in Task
	UID               int64
	Attempt, Failures int
	Earlier           bool // as in Task
	Phase             Phase
	Reason, Message   string   // while it is Running: why it is not ready
	ImageDigest       string   // what Template.Image resolved to, "" while unknown
	ImageFallback     string   // why the tag was resolved from the cache and not by its registry; known until warren ends
	Platforms         []string // of the image, e.g. "linux/amd64", "linux/arm64"; nil while unknown
	Unmounted         []string // volumes of the image at which the template has no mount; nil while unknown
	ExposedPorts      []string // that the image declares, e.g. "80/tcp"; nil while unknown
	Address           netip.Addr
	AwaitsAdmission   bool // see Task.NeedsAdmission
	PID               int  // of the first process, in the host's pid namespace; 0 unless Running
	StartedAt         time.Time
	ExitedAt          time.Time
	ExitCode          int
	OOMKilled         bool
	Cold              bool      // the machine was restarted since this attempt began
	RetryAt           time.Time // of the next pull, zero unless backing off
	RoomNeeded        int64     // the free bytes that the disk needs, while the image does not fit
	Devices           []string  // that it has exclusively now, by their files or their full CDI names

	// After an end in a shortage, the next attempt waits for Hold from the exit on.
	Hold time.Duration

	Warning v1.TaskWarning // zero unless Running
	// ChangedFiles is set while it is Running, once a writable Secret or Config differs from its source.
	ChangedFiles bool
	// UpdateLock is known only while Task.TakeUpdateLock, a reboot or a restore asks for the lock.
	UpdateLock v1.LockState
}
