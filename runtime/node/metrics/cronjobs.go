package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
)

var (
	cronReady   = metric.Desc("warren_cronjob_ready", "Whether the runs of a CronJob can start.", "cronjob")
	cronSuccess = metric.Desc("warren_cronjob_last_success_timestamp_seconds", "When a job of a CronJob last succeeded; 0 if none has.", "cronjob")
	cronRun     = metric.Desc("warren_cronjob_last_schedule_timestamp_seconds", "The scheduled time of the last run that was started; 0 if none was.", "cronjob")
	// It is no counter: it falls when a clock that had jumped ahead is corrected.
	cronMissed = metric.Desc("warren_cronjob_missed_runs", "Scheduled runs of a CronJob that were not started.", "cronjob")

	cronJobDescs = []*prometheus.Desc{cronReady, cronSuccess, cronRun, cronMissed}
)

func collectCronJobs(s *control.Snapshot, out chan<- prometheus.Metric) {
	stamp := func(t time.Time) float64 { return float64(max(t.Unix(), 0)) }
	for o := range each[v1.CronJob](s) {
		name, st := o.Key().Name, &o.Status
		out <- metric.Gauge(cronReady, oneIf(st.Conditions.Find(v1.ConditionReady).Status == meta.True), name)
		out <- metric.Gauge(cronSuccess, stamp(st.LastSuccessfulTime), name)
		out <- metric.Gauge(cronRun, stamp(st.LastScheduleTime), name)
		out <- metric.Gauge(cronMissed, float64(st.MissedTotal), name)
	}
}
