package sim

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/policy"
)

// lockTimeout is that of the feature "update lock".
const lockTimeout = 4 * time.Minute

// decisionLag is how old the facts may be on which the cluster has decided a stop.
const decisionLag = 5 * time.Second

// exception is a stop that waits neither for an update lock nor for a job.
type exception struct {
	// name begins its row in warrenctl help updates.
	name string
	// reasons are those with which a machine makes the stop by itself.
	reasons []string
	// holds reports whether the cluster has cause for the stop now. It may be nil.
	holds func(*story, *instance) bool
}

// exceptions are all that may cut work short. Every other signal to a process at work is a violation.
var exceptions = []exception{
	{name: "Deletion", holds: (*story).isDeleted},
	{name: "Scaling down", holds: (*story).isScaledAway},
	{name: "Forced drain", holds: func(s *story, p *instance) bool {
		n := s.check.nodes[p.on.name]
		return n != nil && n.Spec.Drain == v1.DrainForce
	}},
	{name: "New address ranges", reasons: []string{host.ReasonRenumbered}},
	{name: "Shutdown", reasons: []string{shutDown}},
	{name: "Timeout", holds: (*story).hasTimedOut},
	{name: "Failed check", reasons: []string{host.ReasonUnhealthy}, holds: func(s *story, p *instance) bool {
		t := s.taskOf(p)
		return p.role == mainRole && t != nil && live(t) && !t.Status.Ready
	}},
	{name: "Late start", holds: func(s *story, p *instance) bool { return p.role != mainRole && p.isLate }},
	{name: "Shortage", reasons: []string{v1.ReasonEvicted, host.ReasonOOMKilled, host.ReasonDiskLimit},
		holds: func(s *story, p *instance) bool {
			t := s.taskOf(p)
			return t != nil && t.Status.DisplacedBy != ""
		}},
	{name: "Lost node", reasons: []string{host.ReasonLost}, holds: (*story).isOutOfReach},
	{name: "Lost namespaces", holds: func(s *story, p *instance) bool { return p.hasLostOwner }},
}

// shutDown is the reason for the processes of a machine that goes down, unless Warren reboots it in its window.
const shutDown = "ShutDown"

// signals is what the judge of signals remembers of a process.
type signals struct {
	isSignalled bool
	// excusedAt is when an exception last held. isExcused is set if one held when the cluster decided the stop.
	excusedAt            time.Time
	isDecided, isExcused bool
	// isAsked is set once something has waited for its lock.
	isAsked      bool
	isLate       bool // its stop was decided before the cluster could know of its start
	hasLostOwner bool // the process whose namespaces it shares has ended, and an exception allowed that
}

// taskOf returns the stored task of a process, or nil.
func (s *story) taskOf(p *instance) *v1.Task {
	if t := s.check.tasks[p.task.Name]; t != nil && t.Metadata.UID == p.task.UID {
		return t
	}
	return nil
}

// unfinishedWork says what a signal would cut short, or returns "".
func (p *instance) unfinishedWork() string {
	switch {
	case p.role != mainRole:
		return "has not finished"
	case !p.locksSince.IsZero():
		return "holds its lock"
	}
	return ""
}

// signalled judges each signal to each process, whatever has caused it. That includes the end of its machine.
func (s *story) signalled(n *node, container, reason string) {
	if n.off {
		reason = shutDown
		if s.rebootedAt[n].Equal(s.now) {
			reason = "its node reboots in its window"
		}
	}
	own := s.instanceOf(n, container)
	for _, p := range s.instances {
		isGuest := p.on == n && p.ownerTask() == container
		if p != own && !isGuest || p.isSignalled || p.began.IsZero() || !p.runs() {
			continue
		}
		isAllowed := s.isExcused(p, reason) || isGuest && s.isOwnerExcused(n, container)
		if work := p.unfinishedWork(); work != "" && !isAllowed {
			s.violated(noSurprise, "%s gets a signal (%s), and %s %s", container, reason, p, work)
		}
		if p != own { // it has lost its network, or is about to be killed
			p.hasLostOwner = true
			continue
		}
		p.isSignalled = true
		s.tell("%s gets a signal (%s)", p, reason)
		if !isAllowed && s.isCalm() && p.bug == "" && !s.isRebalanced(p) {
			s.violated(noSurprise, "%s is stopped, and nothing has happened", p)
		}
	}
}

// isCalm reports whether nothing can be left to do of what has happened.
func (s *story) isCalm() bool {
	return len(s.shipped) == 1 && s.played == 0 || len(s.lasting) == 0 && s.now.Sub(s.lastEvent) > 2*quietTime
}

// isRebalanced reports whether another process has taken over from one, to spread the tasks evenly.
func (s *story) isRebalanced(p *instance) bool {
	return slices.ContainsFunc(s.running(s.appOf(p.edition)), func(next *instance) bool {
		t := s.taskOf(next)
		return t != nil && t.Metadata.Annotations[v1.AnnotationMovedFrom] == p.on.name && next.answers()
	})
}

// ownerTask returns the task whose namespaces a process shares, or "".
func (p *instance) ownerTask() string {
	if p.task.NetworkOf != "" {
		return p.task.NetworkOf
	}
	return p.task.Namespaces.Owner
}

func (s *story) isExcused(p *instance, reason string) bool {
	s.noteExcuses(p)
	isOwnAct := slices.ContainsFunc(exceptions, func(e exception) bool { return slices.Contains(e.reasons, reason) })
	return isOwnAct || p.isExcused || s.now.Sub(p.excusedAt) <= decisionLag
}

// isOwnerExcused reports whether the owner of namespaces goes for a reason of its own: its service or task is deleted.
func (s *story) isOwnerExcused(n *node, container string) bool {
	t := s.check.tasks[container]
	return t == nil || s.deletedTasks[n.machine.Incarnation(container)] || !s.hasOwner(t) || t.Status.DisplacedBy != ""
}

// noteExcuses keeps the exceptions that hold for a process until its signal, which may come long after the decision.
func (s *story) noteExcuses(p *instance) {
	if p.role == mainRole && p.task.Template.UpdateLock == nil && !s.isCalm() {
		return
	}
	t, n := s.taskOf(p), s.check.nodes[p.on.name]
	if t != nil && !t.Status.StopRequest.Deadline.IsZero() || n != nil && n.Status.Reboot.State == v1.RebootLocked {
		if s.now.Sub(s.lastLockWait) > windowPause {
			s.firstLockWait = s.now
		}
		p.isAsked, s.lastLockWait = true, s.now
	}
	hasToStop := t == nil || !live(t) || policy.StopOf(t) != ""
	if hasToStop && !p.isDecided && t != nil && t.Status.StartedAt.IsZero() {
		p.isLate = p.began.IsZero() || s.now.Sub(p.began) <= decisionLag
	}
	if slices.ContainsFunc(exceptions, func(e exception) bool { return e.holds != nil && e.holds(s, p) }) {
		p.excusedAt = s.now
	}
	if hasToStop && !p.isDecided {
		p.isDecided, p.isExcused = true, s.now.Sub(p.excusedAt) <= decisionLag
	}
}

// windowPause is the longest time for which a closed window interrupts a wait for locks.
const windowPause = 3 * quietTime

// hasTimedOut reports whether the lock of a process was asked for, and the wait is over. The wait of a release may have
// begun with another process.
func (s *story) hasTimedOut(p *instance) bool {
	return p.role == mainRole && p.isAsked && s.now.Sub(s.firstLockWait) >= lockTimeout-decisionLag
}

// isDeleted reports whether the task of a process is deleted by hand, or has lost its service or job. A migration
// outlasts those, and nobody but the user may take away one that nothing declares.
func (s *story) isDeleted(p *instance) bool {
	t := s.taskOf(p)
	switch {
	case s.deletedTasks[fake.Incarnation(p.task.Name, p.task.UID)]:
		return true
	case p.role == cronRole && !s.hasCronJob(p): // the tasks that a node starts by itself have no owner
		return true
	case t == nil || s.hasOwner(t):
		return false
	case p.role != migrationRole:
		return true
	}
	a := s.appOf(p.edition)
	return !s.isDeclaredMigration(p) && (a.wanted != p.edition || a.dropped || a.undone >= p.version)
}

// hasOwner reports whether the service or job of a task exists.
func (s *story) hasOwner(t *v1.Task) bool {
	if t.Spec.Job == "" {
		svc := s.check.services[t.Spec.Service]
		return svc != nil && svc.Metadata.UID == t.Metadata.Owner.UID
	}
	for owner := t.Metadata.Owner; owner.Kind != ""; {
		o, exists := s.input().Snapshot.Get(meta.Key{Kind: owner.Kind, Name: owner.Name})
		if !exists || o.Meta().UID != owner.UID || !o.Meta().Deleted.IsZero() {
			return false
		}
		owner = o.Meta().Owner
	}
	return true
}

func (s *story) hasCronJob(p *instance) bool {
	o, exists := s.input().Snapshot.Get(meta.Key{Kind: v1.CronJobKind.Name, Name: p.name + "-cron"})
	return exists && o.Meta().Deleted.IsZero()
}

func (s *story) isScaledAway(p *instance) bool {
	svc := s.check.services[p.task.Service]
	return v1.IsStopped(svc) || svc != nil && svc.Spec.Replicas != nil && max(p.task.Slot, 1) > *svc.Spec.Replicas
}

// isOutOfReach reports whether the cluster has given up the node of a process, or has given its volume to another one.
// A node that is cut off also undoes a change on trial by itself.
func (s *story) isOutOfReach(p *instance) bool {
	if n := s.check.nodes[p.on.name]; n == nil || n.Status.State == v1.NodeDown {
		return true
	}
	if s.now.Sub(s.check.lastDown[p.on.name]) <= time.Second { // it may be Down only between two looks
		return true
	}
	t := s.taskOf(p)
	if t != nil && t.Spec.Earlier != nil && (p.on.cut || p.task.Earlier) {
		return true
	}
	if !p.features.hasOneOf("standby") {
		return false
	}
	v, ok := storedObject[v1.Volume](s, p.name)
	return ok && v.Status.Standby.Failover.From == p.on.name && v.Status.Node != p.on.name
}

// sell has the tills make short sales while something happens, so that every cause meets a lock.
func (s *story) sell() {
	if s.played == 0 || s.now.Sub(s.lastEvent) > time.Minute {
		return
	}
	for _, p := range s.instances {
		t := s.taskOf(p)
		isOpen := p.task.Template.UpdateLock != nil && t != nil && live(t) && t.Status.Ready && p.answers()
		if isOpen && p.locksSince.IsZero() && s.chance(300) {
			p.lock(time.Second + s.upTo(40*time.Second))
		}
	}
}

// TestHelpListsTheExceptions keeps the checker from allowing a stop that the manual does not admit to, and the reverse.
func TestHelpListsTheExceptions(t *testing.T) {
	text, err := os.ReadFile("../../cmd/warrenctl/help/updates.md")
	must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## Stops that do not wait\n")
	section, _, _ = strings.Cut(section, "\n## ")
	_, rows, _ := strings.Cut(section, "|---|\n")
	var listed, allowed []string
	for row := range strings.Lines(rows) {
		if cells := strings.Split(row, "|"); len(cells) > 2 {
			listed = append(listed, strings.TrimSpace(cells[1]))
		}
	}
	for _, e := range exceptions {
		allowed = append(allowed, e.name)
	}
	if !slices.Equal(listed, allowed) {
		t.Errorf("the help lists %q, and the checker allows %q", listed, allowed)
	}
}
