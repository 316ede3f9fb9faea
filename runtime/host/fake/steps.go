package fake

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Behavior is what happens to a task on this machine. The zero value is a task without problems.
type Behavior struct {
	NoImage      bool          // its image cannot be pulled
	Rejected     bool          // it can never run
	StartFails   bool          // its process cannot be started
	Unready      bool          // it never passes its readiness check, if it has one
	ImageVolume  bool          // its image declares a volume at which nothing is mounted
	ChangesFiles bool          // it has data in a writable Secret or Config
	SavesAtStop  bool          // it writes there when it is asked to stop
	Lives        time.Duration // how long each of its processes runs; 0 means forever
	ExitCode     int           // of those that exit
	StopTime     time.Duration // how long its process takes to exit when it is asked to
	ImageArrives time.Time     // until then its image cannot be pulled
	PullTime     time.Duration // how long the first try to pull its image takes
	Program      Program       // what its process does; may be nil
	Use          Use           // what its process takes
}

const (
	pullRetry  = 10 * time.Second
	leaseRetry = time.Second
)

// reconcile stops what is not wanted, and starts what is.
func (m *Machine) reconcile() {
	if !m.configured {
		return
	}
	rest := m.want
	for _, name := range m.Names() {
		for len(rest) > 0 && rest[0].Name < name { // both are sorted
			rest = rest[1:]
		}
		b := m.containers[name]
		if (len(rest) == 0 || rest[0].Name != name || rest[0].UID != b.UID) && b.Phase != host.Stopping {
			if b.Phase == host.Running && m.OnStop != nil {
				m.OnStop(name)
			}
			b.nextStep = m.after(b.stopTime())
			b.Phase, b.exitsAt = host.Stopping, time.Time{}
		}
	}
	for i := range m.want {
		w := &m.want[i]
		b, ok := m.containers[w.Name]
		if w.Ended {
			m.end(w, b)
		} else if !ok || b.UID == w.UID && b.Phase != host.Stopping && w.Attempt > b.Attempt {
			m.start(w)
		} else if b.UID == w.UID && b.Phase == host.Creating && b.AwaitsAdmission && b.nextStep.IsZero() && m.admitted(b) {
			b.nextStep = m.after(0)
		}
	}
}

// end stops the process of a container, which may be nil, and keeps its state.
func (m *Machine) end(w *host.Task, b *container) {
	if b == nil {
		b = &container{State: host.State{Name: w.Name, Within: w.Within, UID: w.UID, Attempt: w.Attempt}}
		m.containers[w.Name], m.names = b, nil
	}
	switch {
	case b.UID != w.UID || b.Phase == host.Stopping:
		return
	case b.Phase == host.Running || b.Phase == host.Pulling || b.Phase == host.Creating:
		if !b.ending { // it takes a step, so that the caller hears of it
			b.ending, b.exitsAt, b.nextStep = true, time.Time{}, m.after(b.stopTime())
		}
		return
	case b.Phase == "":
		b.Phase, b.Reason, b.ExitedAt = host.Failed, host.ReasonStopped, m.Now()
	}
	b.Address = netip.Addr{}
}

// stop carries out the step that end has asked for.
func (m *Machine) stop(b *container) {
	ran := b.Phase == host.Running
	if ran {
		m.write(b)
		m.closeFiles(b)
	}
	b.exit(143, host.ReasonStopped, m.Now())
	if b.Address, b.AwaitsAdmission = (netip.Addr{}), false; !ran {
		b.Phase, b.ExitCode = host.Failed, 0
	}
}

func (m *Machine) start(w *host.Task) {
	b := &container{State: host.State{Name: w.Name, Within: w.Within, UID: w.UID, Attempt: w.Attempt, Failures: w.Failures, Earlier: w.Earlier, Phase: host.Pulling},
		hasReadiness: w.Template.Readiness != nil, volumes: mountsOf(w), lease: lease{length: w.Template.Lease()}}
	b.tenancy, b.identity = tenancyOf(w), m.identityOf(w)
	m.inheritEviction(b, w)
	if m.OnStart != nil && w.Attempt > 0 {
		m.OnStart(*w)
	}
	if m.Behavior != nil {
		b.behavior = m.Behavior(*w)
	}
	b.process.hasLiveness = w.Template.Liveness != nil
	if b.behavior.ImageVolume {
		b.Unmounted = []string{"/data"}
	}
	m.containers[w.Name], m.names = b, nil
	b.nextStep = m.after(m.pullTime(w.Template.Image, b.behavior))
}

// advance takes a container to its next phase.
func (m *Machine) advance(b *container) {
	b.nextStep = time.Time{}
	if b.ending && b.Phase != host.Stopping {
		m.stop(b)
		return
	}
	switch b.Phase {
	case host.Pulling:
		if b.behavior.NoImage || m.Now().Before(b.behavior.ImageArrives) {
			b.Reason, b.Message = host.ReasonImagePull, "as it was told to"
			b.nextStep = m.Now().Add(pullRetry)
			return
		}
		if b.Reason == host.ReasonImagePull {
			b.Reason, b.Message = "", ""
		}
		if b.ImageDigest == "" { // it is known before the image is here
			b.ImageDigest, b.Platforms, b.nextStep = m.resolve(b.Name), []string{"linux/amd64"}, m.after(0)
			return
		}
		if b.Attempt == 0 {
			b.Reason, b.Message = v1.ReasonPrepared, "waits for room"
			return
		}
		if !m.acquireLease(b) {
			return
		}
		b.Phase, b.nextStep = host.Creating, m.after(0)
	case host.Creating:
		m.create(b)
	case host.Running:
		if b.behavior.Program != nil {
			m.probe(b)
			return
		}
		if b.behavior.Unready {
			b.Reason, b.Message = host.ReasonNotReady, "as it was told to"
			return
		}
		b.Reason, b.Message = "", ""
	case host.Stopping:
		if b.PID != 0 { // it writes until its last moment
			m.write(b)
			m.closeFiles(b)
		}
		m.remove(b.Name)
	}
}

// create starts the process of a container, unless something is wrong.
func (m *Machine) create(b *container) {
	fail := func(phase host.Phase, reason, message string) {
		b.Phase, b.ExitedAt, b.Reason, b.Message = phase, m.Now(), reason, message
	}
	if m.Stall != nil && m.Stall() > 0 {
		b.nextStep = m.after(m.Stall())
		return
	}
	if b.behavior.Rejected {
		fail(host.Rejected, host.ReasonInvalidSpec, "as it was told to")
		return
	}
	address := cmp.Or(b.Address, m.freeAddress(b.Name))
	if b.behavior.StartFails || m.StartFails != nil && m.StartFails() || !address.IsValid() {
		fail(host.Failed, host.ReasonStartFailed, "as it was told to, or no address is free")
		return
	}
	if b.Address = address; !m.admitted(b) {
		b.AwaitsAdmission = true
		return
	}
	b.AwaitsAdmission = false
	if why := m.mountVolumes(b); why != "" {
		fail(host.Failed, host.ReasonStartFailed, why)
		return
	}
	b.Phase, b.StartedAt, b.PID = host.Running, m.Now(), 1
	m.openFiles(b)
	b.holdings = holdings{oomScore: firstOOMScore(b.reserved)}
	m.Starts[m.Incarnation(b.Name)]++
	if b.behavior.Lives > 0 {
		b.exitsAt = m.Now().Add(b.behavior.Lives)
	}
	if b.behavior.Program != nil {
		m.execute(b)
	}
	if b.hasReadiness {
		b.Reason, b.Message = host.ReasonStarting, "has not passed yet"
		b.nextStep = m.after(0)
	}
}

// wanted returns the desired state of a container, or nil.
func (m *Machine) wanted(name string) *host.Task {
	i, ok := slices.BinarySearchFunc(m.want, name, func(t host.Task, n string) int { return strings.Compare(t.Name, n) })
	if !ok {
		return nil
	}
	return &m.want[i]
}

// admitted reports whether a container may start at its address.
func (m *Machine) admitted(b *container) bool {
	w := m.wanted(b.Name)
	return w == nil || !w.NeedsAdmission || w.Admitted == b.Address
}

// freeAddress returns a free address for a container. The first address of all is the node's.
func (m *Machine) freeAddress(name string) netip.Addr {
	taken := make(map[netip.Addr]bool, len(m.containers))
	for _, b := range m.containers {
		taken[b.Address] = true
	}
	var free []netip.Addr
	for a := m.subnet.Addr().Next().Next(); m.subnet.Contains(a); a = a.Next() {
		if taken[a] {
			continue
		}
		if m.ChooseAddress == nil {
			return a
		}
		free = append(free, a)
	}
	if len(free) == 0 {
		return netip.Addr{}
	}
	address, _ := m.ChooseAddress(name, free)
	return address
}

// resolve returns the digest of a task's image: the pinned one, if there is one.
func (m *Machine) resolve(name string) string {
	switch w := m.wanted(name); {
	case w != nil && w.ImageDigest != "":
		return w.ImageDigest
	case w != nil && m.Resolve != nil:
		return m.Resolve(w.Template.Image)
	}
	return Digest
}

// lease is that of a container that is the only writer of a share: its process ends with the lease, whether warren runs or not.
type lease struct {
	length    time.Duration // 0 if it needs none
	granted   time.Duration // the length of the last one
	renewAt   time.Time
	expiresAt time.Time // zero while there is none

	leasedVolumes []string // local ones with automatic failover, by ID
}

// term returns how long a lease lasts, or 0 if none is needed.
func (l *lease) term() time.Duration {
	if len(l.leasedVolumes) == 0 {
		return l.length
	}
	return min(cmp.Or(l.length, v1.StandbyLease), v1.StandbyLease)
}

// renewInterval returns the time between two renewals.
func (l *lease) renewInterval() time.Duration {
	if len(l.leasedVolumes) == 0 {
		return l.granted / 4
	}
	return l.granted / 6
}

// extendLease reports whether everybody who has a say has confirmed a lease.
func (m *Machine) extendLease(b *container, begins bool) bool {
	if !m.ready {
		return false
	}
	length, confirmed := b.term(), true
	for _, id := range b.leasedVolumes {
		granted, ok := m.confirmWriter(id)
		length, confirmed = min(length, granted), confirmed && ok
	}
	asksManagers := b.length != 0 && m.ConfirmLease != nil
	if !confirmed || asksManagers && !m.ConfirmLease(cmp.Or(b.Within, b.Name), b.UID, begins) {
		return false
	}
	b.granted = length
	if end := m.after(length); begins || end.After(b.expiresAt) {
		b.expiresAt = end
	}
	return true
}

// acquireLease reports whether a container may start now. If not, it is tried again soon.
func (m *Machine) acquireLease(b *container) bool {
	m.admitWriter(b)
	if b.term() == 0 {
		return true
	}
	if !m.extendLease(b, true) {
		b.nextStep = m.Now().Add(leaseRetry)
		return false
	}
	b.renewAt = m.Now().Add(b.renewInterval())
	return true
}

func (m *Machine) renew(b *container) {
	if !b.expiresAt.IsZero() {
		m.extendLease(b, false)
	}
	b.renewAt = m.Now().Add(b.renewInterval())
}

// expireLease ends a process whose lease has expired. It reports whether one was running.
func (m *Machine) expireLease(b *container) bool {
	b.expiresAt, b.renewAt = time.Time{}, time.Time{}
	switch b.Phase {
	case host.Creating: // it needs another lease
		b.Phase, b.nextStep = host.Pulling, m.after(0)
	case host.Running:
		m.write(b)
		b.exit(137, host.ReasonLost, m.Now())
		return true
	case host.Stopping:
		b.PID = 0
	}
	return false
}
