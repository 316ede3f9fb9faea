package lifecycle

import (
	"net/netip"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/shortage"
)

// DefaultGrace is the grace period of a task that names none.
const DefaultGrace = 10 * time.Second

// Record is one attempt of a task. It has all that a restarted node needs to check and stop it without the task.
type Record struct {
	Cluster, Boot     string // the IDs of those in which it was started
	UID               int64
	Attempt, Failures int
	Earlier           bool
	Service           string
	Digest            string
	Platforms         []string
	ExposedPorts      []string
	DiskLimit         int64 // 0 for none
	KeepFiles         bool

	Readiness, Startup, Liveness *v1.Readiness
	PreStop                      []string
	StopSignal                   string
	Grace                        time.Duration
	DependsOn                    []string

	Address                  netip.Addr
	HostNetwork              bool
	Within, NetworkOf, PIDOf string // the tasks whose namespaces it is in
	OwnerAttempt             int    // the attempt whose IPC or PID namespace it has joined, or 0

	// See devices.Pool.Held and devices.Plugged. SeenDevices is in JSON.
	Devices, HeldDevices, Replugged []string
	SeenDevices                     string

	Outcome

	// These are as in host.State, and are not stored.
	Cold      bool
	Fallback  string
	Unmounted []string
}

// Outcome is how an attempt has ended. A Reason without a Result is the cause of a stop that has begun.
type Outcome struct {
	Result          host.Phase // Exited, Failed or Rejected
	Reason, Message string
	ExitCode        int
	Started, Exited time.Time
	OOMKilled       bool
	Eviction        *shortage.Eviction // nil unless a shortage has ended it
}

func newRecord(t *host.Task) Record {
	spec := &t.Template
	r := Record{
		UID: t.UID, Attempt: t.Attempt, Failures: t.Failures, Earlier: t.Earlier, Service: t.Service,
		DiskLimit: int64(spec.Resources.Limits.Disk), KeepFiles: t.KeepFiles,
		Readiness: spec.Readiness, Startup: spec.Startup, Liveness: spec.Liveness,
		StopSignal: "SIGTERM", Grace: DefaultGrace, DependsOn: t.DependsOn,
		HostNetwork: spec.HostNetwork, Within: t.Within, NetworkOf: t.NetworkOf,
	}
	if spec.StopGracePeriod != nil {
		r.Grace = time.Duration(*spec.StopGracePeriod)
	}
	if spec.PreStop != nil && spec.PreStop.Exec != nil {
		r.PreStop = spec.PreStop.Exec.Command
	}
	if t.Namespaces.PID {
		r.PIDOf = t.Namespaces.Owner
	}
	return r
}

// ResultState returns the state of an attempt that has ended.
func (c *Container) ResultState() host.State {
	return host.State{
		Name: c.Name, Within: c.Within, UID: c.UID, Attempt: c.Attempt, Failures: c.Failures, Earlier: c.Earlier,
		Phase: c.Result, Reason: c.Reason, Message: c.Message, Cold: c.Cold, Address: c.Address,
		ImageDigest: c.Digest, ImageFallback: c.Fallback, Platforms: c.Platforms, Unmounted: c.Unmounted, ExposedPorts: c.ExposedPorts,
		StartedAt: c.Started, ExitedAt: c.Exited, ExitCode: c.ExitCode, OOMKilled: c.OOMKilled,
	}
}

// Report sets the state. A resource that blocks for long calls it with its progress.
func (c *Container) Report(w Wait) {
	s := c.ResultState()
	s.Phase, s.Reason, s.Message, s.RetryAt = w.Phase, w.Reason, w.Message, w.RetryAt
	if c.Result == "" {
		s.Devices = c.Devices
	}
	if c.stop.dying == nil {
		s.PID = c.PID
	}
	c.step.State = s
}
