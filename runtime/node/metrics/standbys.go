package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/metric"
	"warren.io/warren/runtime/policy/health"
)

var (
	standbyAge = metric.Desc("warren_volume_standby_age_seconds",
		"Upper bound of the age of the copy on the standby of a volume; +Inf without a copy.", "volume")
	failoverReady = metric.Desc("warren_volume_failover_ready",
		"Whether the standby of a volume with automatic failover would take over now.", "volume")
)

func collectStandbys(in health.Input, out chan<- prometheus.Metric) {
	for v := range each[v1.Volume](in.Snapshot) {
		if v.Spec.Standby.Every == 0 || !v.Status.Made {
			continue
		}
		age := math.Inf(1)
		if at, ok := v.Status.Standby.CopyTime(in.Now); ok {
			age = in.Now.Sub(at).Abs().Seconds() // a wrong clock must not silence an alert
		}
		out <- metric.Gauge(standbyAge, age, v.Metadata.Name)
		if v.Spec.Standby.Failover == v1.FailoverAutomatic {
			out <- metric.Gauge(failoverReady, oneIf(health.CanFailOver(v)), v.Metadata.Name)
		}
	}
}
