package alerts

import (
	"strconv"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// A failover is a loss, not a state: it cannot pass during the delay, and no other failure of the volume covers it. The
// revision of a volume's incident is the turn of the last failover that was posted.

// failoverMemory is how long a failover can wait for a leader to post it. Its incident is remembered for longer.
const failoverMemory = relapseWithin / 2

// failovers returns the alerts for the failovers that have not been posted, and opens their incidents.
func (r *run) failovers(known incidents) (alerts []v1.Alert) {
	if !r.wants(v1.TopicVolume) {
		return nil
	}
	for _, v := range control.List[v1.Volume](r.tx) {
		f, s := v.Status.Standby.Failover, subject{v1.TopicVolume, v.Key()}
		was, turn := known[s], strconv.FormatInt(f.Turn, 10)
		isOld := r.tx.Now().Sub(f.Time).Abs() > failoverMemory
		if isOld || was.Revision == turn || !isOpen(was) && known.room() <= 0 {
			continue
		}
		loss := health.Assessment{Reason: health.ReasonFailedOver, Message: health.DescribeFailover(f)}
		x := opened(was, s, loss, f.Time.UTC())
		x.Revision = turn
		known[s] = x
		alerts = append(alerts, alert(v1.AlertFailure, s, loss, f.Time))
	}
	return alerts
}
