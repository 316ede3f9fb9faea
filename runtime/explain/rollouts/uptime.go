package rollouts

import (
	"slices"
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
}

// trackUptime records since when a task is ready. For tasks in the first list it uses the node's time.
func (j *Judge) trackUptime(t *v1.Task) {
	name, began := t.Metadata.Name, t.Status.StartedAt
	was, known := j.uptimes[name]
	switch {
	case !t.Status.Ready:
		delete(j.uptimes, name)
		return
	case known && was.process.Equal(began):
		return
	}
	since := time.Now()
	if !j.listed {
		since = since.Add(-max(j.now().Sub(began), 0))
	}
	j.uptimes[name] = uptime{process: began, since: since}
}

// remainingTrial returns how much longer the tasks of a service must stay up.
func (j *Judge) remainingTrial(s *v1.Service) (left time.Duration) {
	need := minUptime
	if s.Spec.Update != nil && s.Spec.Update.MinHealthyTime != nil {
		need = s.Spec.MinHealthyTime()
	}
	if j.proof != nil && !j.isJudgedByCluster(s) {
		need = max(need, time.Duration(*s.Spec.EffectiveUpdate().Monitor))
	}
	if at, ok := j.expect.reloaded[s.Key()]; ok {
		left = need - time.Since(at)
	}
	if slices.Contains(j.expect.publishing, s.Key()) { // a new port replaces no task
		need = max(need, reportTime)
		left = max(left, reportTime-time.Since(j.began))
	}
	for _, t := range j.TasksOf(s.Metadata.Name) {
		if t.Status.Ready && t.Metadata.Deleted.IsZero() && !t.Status.StartedAt.IsZero() {
			left = max(left, need-time.Since(j.uptimes[t.Metadata.Name].since))
		}
	}
	return left
}
