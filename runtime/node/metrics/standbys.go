package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/why"
)

var (
	standbyAge = desc("warren_volume_standby_age_seconds",
		"Upper bound of the age of the copy on the standby of a volume; +Inf without a copy.", "volume")
	failoverReady = desc("warren_volume_failover_ready",
		"Whether the standby of a volume with automatic failover would take over now.", "volume")
)

func collectStandbys(in why.Input, out chan<- prometheus.Metric) {
	in.Snapshot.Each(v1.VolumeKind.Name, func(o meta.Object) bool {
		v := o.(*v1.Volume)
		if v.Spec.Standby.Every == 0 || !v.Status.Made {
			return true
		}
		age, ready := math.Inf(1), 0.0
		if at, ok := v.Status.Standby.CopyTime(in.Now); ok {
			age = in.Now.Sub(at).Abs().Seconds() // a wrong clock must not silence an alert
		}
		out <- gauge(standbyAge, age, v.Metadata.Name)
		if why.CanFailOver(v) {
			ready = 1
		}
		if v.Spec.Standby.Failover == v1.FailoverAutomatic {
			out <- gauge(failoverReady, ready, v.Metadata.Name)
		}
		return true
	})
}
