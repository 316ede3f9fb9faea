package sim

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/runtime/host"
)

// system is the operating system of a node. It implements host.Rebooter.
type system struct {
	n *node
	// file is when reboot-required was written. keepsFile lets it survive a reboot.
	file      time.Time
	keepsFile bool
	refusal   string
	// kernel is the one that the node says it would boot.
	kernel string
	// busy is what a reboot would interrupt.
	busy string
	// hangs keeps the machine up after a reboot has begun.
	hangs, begun bool
	// ignores keeps it from even beginning to shut down, and stalled is set once warren has noticed that.
	ignores, stalled bool
	// bootTime is how long a reboot in the window takes.
	bootTime time.Duration
	// reboots counts those, and onReboot is called as one begins. It may be nil.
	reboots  int
	onReboot func()
}

// RequireReboot has the operating system of a node ask for a reboot, which will take some time.
func (w *Cluster) RequireReboot(node int, bootTime time.Duration) {
	s := &w.nodes[node].system
	s.file, s.bootTime = w.now.Add(s.n.skew), bootTime
	s.n.trigger(agentnode.RebootName, "")
}

// stopped is called when warren ends, with its machine if power is set.
func (s *system) stopped(power bool) {
	s.begun, s.stalled = false, false
	if power && !s.keepsFile {
		s.file = time.Time{}
	}
}

// RebootFacts implements host.Rebooter.
func (s *system) RebootFacts() host.RebootFacts {
	return host.RebootFacts{Boot: s.n.machine.BootID(), File: s.file, Kernel: s.kernel, Busy: s.busy, Begun: s.begun, Stalled: s.stalled}
}

// RebootRefusal implements host.Rebooter.
func (s *system) RebootRefusal(time.Duration) (string, bool) { return s.refusal, true }

// LockHolders implements host.Rebooter.
func (s *system) LockHolders(waited time.Duration) []string { return s.n.machine.LockHolders(waited) }

// EndLockWait implements host.Rebooter.
func (*system) EndLockWait() {}

// BeginReboot implements host.Rebooter.
func (s *system) BeginReboot(time.Duration) {
	n, w := s.n, s.n.w
	if stored := w.check.nodes[n.name]; n.cut || stored == nil || !v1.IsRebooting(stored) {
		w.timers.set(w.now.Add(time.Second), func() { n.trigger(agentnode.RebootName, "") })
		return
	}
	s.begun = true
	if s.ignores {
		w.timers.set(w.now.Add(time.Minute), func() {
			s.stalled = s.begun
			n.trigger(agentnode.RebootName, "")
		})
	}
	w.timers.set(w.now, func() {
		if s.hangs || s.ignores || !s.begun { // or warren was killed
			return
		}
		for _, other := range w.nodes {
			stored := w.check.nodes[other.name]
			counts := other != n && stored != nil && stored.Spec.Drain != v1.DrainForce
			if counts && (v1.HasUpgradeTurn(stored) && stored.Status.State != v1.NodeDown || v1.HasRebootTurn(stored)) {
				w.fail("%s reboots while %s has a turn", n.name, other.name)
			}
		}
		if s.reboots++; s.onReboot != nil {
			s.onReboot()
		}
		n.stop(s.bootTime, true)
	})
}
