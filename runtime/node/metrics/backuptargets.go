package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/metric"
	"warren.io/warren/runtime/policy/health"
)

var (
	backupRestorable = metric.Desc("warren_backup_restorable",
		"1 if a target has a backup that could be restored now, even if the data's disk were lost.", "target", "of")
	backupNewest = metric.Desc("warren_backup_newest_timestamp_seconds",
		"Time of the newest such backup. It stays while the data does not change.", "target", "of")
	backupStored = metric.Desc("warren_backup_stored_bytes", "Space that the backups take on their target.", "target", "of")
)

func collectBackups(in health.Input, out chan<- prometheus.Metric) {
	// A series and its successor can exist side by side for a moment.
	latest := map[[2]string]*v1.BackupSeries{}
	for s := range each[v1.BackupSeries](in.Snapshot) {
		labels := [2]string{s.Spec.Target, s.Spec.Subject()}
		if other := latest[labels]; other == nil || other.Metadata.UID < s.Metadata.UID {
			latest[labels] = s
		}
	}
	for labels, s := range latest {
		protects := health.Protects(in, s)
		out <- metric.Gauge(backupRestorable, oneIf(protects), labels[:]...)
		out <- metric.Gauge(backupStored, float64(s.Status.Found.Stored), labels[:]...)
		if protects {
			out <- metric.Gauge(backupNewest, float64(s.Status.Found.Time.Unix()), labels[:]...)
		}
	}
}

// CountBackups registers the counters of this node's backups to targets, and returns what adds an attempt to them.
func (m *Metrics) CountBackups() func(target string, sent int64, err error) {
	attempts := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "warren_backup_attempts_total", Help: "Attempts of this node to back something up: ok or failed.",
	}, []string{"target", "result"})
	bytes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "warren_backup_sent_bytes_total", Help: "Bytes that this node has stored on a backup target.",
	}, []string{"target"})
	m.Registry.MustRegister(attempts, bytes)
	return func(target string, sent int64, err error) {
		attempts.WithLabelValues(target, "ok").Add(oneIf(err == nil))
		attempts.WithLabelValues(target, "failed").Add(oneIf(err != nil))
		bytes.WithLabelValues(target).Add(float64(sent))
	}
}
