package sets

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// unjudged is appended to the message of a member that suffers from a shortage.
const unjudged = "; it is not rolled back for a shortage that it has not caused"

// isChanged reports whether the revision has changed a service or a job, which is named as in spec.service of a task.
func (r *run) isChanged(service string) bool {
	if job, ok := v1.JobOfService(service); ok {
		service = JobPrefix + job
	}
	_, changed := r.status.Changed[service]
	return changed
}

// judgeJobInShortage corrects the state of a job whose last task has caused a shortage, or suffered from one.
func (r *run) judgeJobInShortage(m *member, job *v1.Job) {
	tasks := control.Where[v1.Task](r.tx, v1.ByService, v1.JobService(job.Metadata.Name))
	if m.state == runs || len(tasks) == 0 {
		return
	}
	switch last := slices.MaxFunc(tasks, func(a, b *v1.Task) int { return a.Spec.Slot - b.Spec.Slot }); {
	case r.judge.IsEvicted(last):
		m.state, m.message, m.troubled = failed, last.Metadata.Name+" has taken what its neighbours need", true
	case r.judge.IsVictim(last) && m.state != waiting:
		m.state, m.message, m.troubled = waiting, m.message+unjudged, false
	}
}
