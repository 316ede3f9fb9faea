package rollout

import (
	"time"

	v1 "warren.io/warren/apis/v1"
)

// minUptime is how long a task must run before it counts as stable, unless its service sets another time. A readiness check does
// not shorten it, because nobody who waits is in a hurry.
const minUptime = v1.DefaultHealthyTime

// uptime is the time since which a process is ready, by the local clock, since the clock of a node may differ.
type uptime struct {
	process time.Time // its start, by the node's clock
	since   time.Time
	ended   bool // it was ready before
}

// trackUptime records since when a task is ready. For tasks in the first list it uses the node's time.
func (w *Waiter) trackUptime(t *v1.Task) {
	name, began := t.Metadata.Name, t.Status.StartedAt
	was, known := w.uptimes[name]
	switch {
	case !t.Status.Ready:
		if known {
			w.uptimes[name] = uptime{ended: true}
		}
		return
	case known && !was.ended && was.process.Equal(began):
		return
	}
	since := time.Now()
	if !w.listed {
		since = since.Add(-max(w.p.Now().Sub(began), 0))
	}
	w.uptimes[name] = uptime{process: began, since: since}
}

// remainingTrial returns how much longer the tasks of a service must stay up.
func (w *Waiter) remainingTrial(s *v1.Service) (left time.Duration) {
	need := minUptime
	if s.Spec.Update != nil && s.Spec.Update.MinHealthyTime != nil {
		need = s.Spec.MinHealthyTime()
	}
	if at, ok := w.expect.reloaded[s.Key()]; ok {
		left = need - time.Since(at)
	}
	for name, t := range w.tasks[s.Metadata.Name] {
		if t.Status.Ready && t.Metadata.Deleted.IsZero() && !t.Status.StartedAt.IsZero() {
			left = max(left, need-time.Since(w.uptimes[name].since))
		}
	}
	return left
}

// isFailing reports whether a task has stopped, or has failed recently and may fail again, until it has run for its
// restart.window. Tasks show this before their service does.
func (w *Waiter) isFailing(s *v1.Service) bool {
	for _, t := range w.tasks[s.Metadata.Name] {
		st := &t.Status
		ended := st.Phase == v1.TaskFailed || st.Phase == v1.TaskRejected || w.uptimes[t.Metadata.Name].ended && st.Phase != v1.TaskComplete
		if t.Metadata.Deleted.IsZero() && (ended || st.Failures > 0 && !st.Phase.Terminal()) && w.nodes().Awaited(s, t) == "" {
			return true
		}
	}
	return false
}
