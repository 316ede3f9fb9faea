package lifecycle

import (
	"errors"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
)

// Kind names something that a container needs besides its process.
type Kind string

// The values of Kind.
const (
	Files      Kind = "files" // its directories, and its log
	HostData   Kind = "host data"
	Lease      Kind = "lease"
	Shares     Kind = "shares"
	Image      Kind = "image"
	EmptyDirs  Kind = "emptyDirs"
	Network    Kind = "network"
	LAN        Kind = "LAN address"
	Devices    Kind = "devices"
	APISocket  Kind = "API socket"
	Watches    Kind = "watches" // health checks, limits, and files that follow their source
	UpdateLock Kind = "update lock"
)

// lifetime is how long a container holds a resource.
type lifetime int

const (
	untilStop lifetime = iota // until its process is asked to stop
	untilExit
	untilRetired // through all its attempts
	untilRemoved
)

// order lists the resources as they are acquired. They are released in reverse. Files comes first, so that it shows
// which names may hold anything.
var order = []struct {
	kind     Kind
	lifetime lifetime
}{
	{Files, untilRemoved},
	{HostData, untilRetired},
	{Lease, untilRetired},
	{Shares, untilExit}, // once an exit is reported, another node may write
	{Image, untilRetired},
	{EmptyDirs, untilRetired},
	{Network, untilRetired},
	{LAN, untilRetired},
	{Devices, untilExit}, // another container of the task may wait for them
	{APISocket, untilRetired},
	{Watches, untilStop},
	{UpdateLock, untilStop},
}

var (
	startPlan      = append(acquisitions(), Action{Verb: Start})
	pullPlan       = []Action{{Acquire, Files}, {Acquire, HostData}, {Acquire, Image}}
	cleanupPlan    = []Action{{Verb: Delete}}
	restartPlan    = []Action{{Verb: Delete}, {Release, Devices}} // an attempt that starts over may wait for long
	retirementPlan = slices.Concat(cleanupPlan, releases(untilStop, untilRetired))
	removalPlan    = slices.Concat(retirementPlan, []Action{{Verb: Remove}}, releases(untilRemoved, untilRemoved))
)

// OrphanPlan releases what a name may hold that has Files, but neither a record nor a task.
var OrphanPlan = releases(untilStop, untilRemoved)

func acquisitions() (all []Action) {
	for _, r := range order {
		all = append(all, Action{Acquire, r.kind})
	}
	return all
}

func releases(shortest, longest lifetime) (all []Action) {
	for _, r := range slices.Backward(order) {
		if shortest <= r.lifetime && r.lifetime <= longest {
			all = append(all, Action{Release, r.kind})
		}
	}
	return all
}

// Resource is how a host provides one Kind. Each function may be nil, and can be repeated safely.
type Resource[D Driver] struct {
	// Acquire is called for each attempt. It returns a Wait if the resource is not available yet.
	Acquire func(D) error
	// Adopt looks after what the container holds. It is called after a start, after a restart of warren, and whenever
	// a container that stays is woken. The desired state may be unknown, and the process may have ended.
	Adopt func(D)
	// Release is also called for what was never acquired, since a killed warren leaves no note of that.
	Release func(D) error
}

// Resources are those of a host.
type Resources[D Driver] map[Kind]Resource[D]

// Wait is the result of an action that has to be repeated, through no fault of the task.
type Wait struct {
	// Retry is the longest time until then. If it is zero, the resource wakes the container.
	Retry time.Duration
	// These are published meanwhile, unless Phase is empty.
	Phase           host.Phase
	Reason, Message string
	RetryAt         time.Time
}

func (w Wait) Error() string { return "not yet: " + w.Message }

// ErrStartOver is the result of Acquire or Start if the attempt has to acquire its resources again: the desired state
// has changed meanwhile, or a lease has run out.
var ErrStartOver = errors.New("the attempt has to start over")

// Failure is an error of Acquire or Start that is more specific than host.ReasonStartFailed.
type Failure struct {
	Phase           host.Phase // Failed, or Rejected if the task can never run here
	Reason, Message string
	ExitCode        int
}

func (f Failure) Error() string { return f.Message }
