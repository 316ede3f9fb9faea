package metrics

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
)

var (
	jobsDesc = metric.Desc("warren_jobs", "Jobs of the cluster; counted by the leader.", "state")
	// Prometheus has a label job of its own.
	jobFailed = metric.Desc("warren_job_failed", "1 for each job that has failed.", "job_name", "reason")
)

// collectJobs counts the jobs, and names those that have failed.
func collectJobs(s *control.Snapshot, out chan<- prometheus.Metric) {
	const active = "Active"
	states := map[string]int{active: 0, v1.ConditionJobSuspended: 0, v1.ConditionComplete: 0, v1.ConditionFailed: 0}
	for j := range each[v1.Job](s) {
		result := v1.JobResult(j)
		states[cmp.Or(result.Type, j.Status.Conditions.Find(v1.ConditionJobSuspended).Type, active)]++
		if result.Type == v1.ConditionFailed {
			out <- metric.Gauge(jobFailed, 1, j.Metadata.Name, result.Reason)
		}
	}
	for state, n := range states {
		out <- metric.Gauge(jobsDesc, float64(n), state)
	}
}
