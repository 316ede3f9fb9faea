package shortage

import (
	"maps"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// CanWrite reports whether a task can write to a disk, be it only to its own files.
func CanWrite(t *v1.TaskTemplate) bool { return !t.ReadOnlyRootFilesystem || t.WritesStorage() }

// NeedsRoom reports whether a task without a process is about to start, and can write. A database that has died of a
// full disk would otherwise be no victim.
func NeedsRoom(want *host.Task, s host.State) bool {
	if want == nil || want.Ended || !CanWrite(&want.Template) {
		return false
	}
	policy := want.Template.Restart.Policy
	switch {
	case s.Phase == host.Exited && s.ExitCode == 0:
		return policy == v1.RestartAlways
	case s.Phase == host.Exited, s.Phase == host.Failed:
		return policy != v1.RestartNever
	}
	return s.Phase == host.Creating
}

// leaveTime is how long a service has to be without a task to count as gone, and not as being updated.
const leaveTime = time.Minute

// presence knows which services a node has had lately.
type presence struct {
	since time.Time
	seen  map[string]time.Time
}

func (p *presence) observe(now time.Time, tasks []Task) {
	if p.seen == nil {
		p.since, p.seen = now, map[string]time.Time{}
	}
	for _, task := range tasks {
		p.seen[task.Service] = now
	}
	maps.DeleteFunc(p.seen, func(_ string, at time.Time) bool { return now.Sub(at) > leaveTime })
}

func (p *presence) areGone(now time.Time, services []string) bool {
	isPresent := func(service string) bool { return !p.seen[service].IsZero() }
	return len(services) > 0 && now.Sub(p.since) > leaveTime && !slices.ContainsFunc(services, isPresent)
}
