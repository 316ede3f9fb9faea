package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/runtime/internal/metric"
	"warren.io/warren/runtime/policy/health"
)

var healthDesc = metric.Desc("warren_health",
	"Health of an object: 0 Healthy, 1 Paused, 2 Progressing, 3 Degraded, 4 Failing.", "kind", "name")

// collectHealth reports the assessment of each object. The state is the value and not a label, so that an alert on a
// threshold keeps firing while an object alternates between Degraded and Failing.
func collectHealth(in health.Input, out chan<- prometheus.Metric) {
	for _, o := range health.Subjects(in) {
		key := o.Key().Unwrap()
		out <- metric.Gauge(healthDesc, float64(health.Judge(in, o)), key.Kind, key.Name)
	}
}
