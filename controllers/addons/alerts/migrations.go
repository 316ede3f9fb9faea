package alerts

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// interruptions is like failovers, for the interrupted migrations of deleted services and jobs. Only an event is left
// of each.
func (r *run) interruptions(known incidents) (alerts []v1.Alert) {
	if !r.wants(v1.TopicJob) {
		return nil
	}
	for _, e := range control.List[v1.Event](r.tx) {
		if e.Spec.Reason != policy.ConditionInterrupted || e.Spec.About.Kind != v1.TaskKind.Name {
			continue
		}
		s, at := subject{v1.TopicJob, e.Spec.About}, e.Status.Last
		isOld := r.tx.Now().Sub(at).Abs() > failoverMemory
		if isOld || known[s].Began.Equal(at) || known.room() <= 0 {
			continue
		}
		loss := health.Assessment{Reason: e.Spec.Reason, Message: e.Status.Message}
		known[s] = opened(known[s], s, loss, at.UTC())
		alerts = append(alerts, alert(v1.AlertFailure, s, loss, at))
	}
	return alerts
}
