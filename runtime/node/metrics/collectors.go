package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/dns"
	"warren.io/warren/runtime/internal/metric"
)

var (
	dnsQueries = metric.Desc("warren_dns_queries_total", "DNS queries of tasks by outcome: services, cached, forwarded, failed.", "outcome")
	dnsCached  = metric.Desc("warren_dns_cached_answers", "Cached answers of other DNS servers.")
)

// DNS collects what the DNS server of tasks has counted.
type DNS struct{ Supervisor *dns.Supervisor }

// Describe implements prometheus.Collector.
func (*DNS) Describe(out chan<- *prometheus.Desc) { out <- dnsQueries; out <- dnsCached }

// Collect implements prometheus.Collector.
func (m *DNS) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), metric.Timeout)
	defer cancel()
	c, err := m.Supervisor.Stats(ctx)
	if err != nil {
		return // the log says why
	}
	out <- metric.Total(dnsQueries, float64(c.Services), "services")
	out <- metric.Total(dnsQueries, float64(c.Cached), "cached")
	out <- metric.Total(dnsQueries, float64(c.Forwarded), "forwarded")
	out <- metric.Total(dnsQueries, float64(c.Failed), "failed")
	out <- metric.Gauge(dnsCached, float64(c.CacheEntries))
}

var (
	volumeUsed = metric.Desc("warren_volume_used_bytes", "Size of the data of a volume, when last measured.", "volume")
	volumeFree = metric.Desc("warren_volume_free_bytes", "Free space in its file system.", "volume")
)

// Volumes collects the sizes of the volumes of this node.
type Volumes struct {
	Sizes func() map[string]host.VolumeState
}

// Describe implements prometheus.Collector.
func (Volumes) Describe(out chan<- *prometheus.Desc) { out <- volumeUsed; out <- volumeFree }

// Collect implements prometheus.Collector.
func (v Volumes) Collect(out chan<- prometheus.Metric) {
	for name, s := range v.Sizes() {
		out <- metric.Gauge(volumeUsed, float64(s.Used), name)
		out <- metric.Gauge(volumeFree, float64(s.Free), name)
	}
}

var snapshotsFailed = metric.Desc("warren_volume_snapshot_failures_total", "Scheduled snapshots of a volume that have failed since warren started.", "volume")

// SnapshotFailures collects the failed snapshots of each volume, even if there are none.
type SnapshotFailures struct {
	Failures func() map[string]int
	Sizes    func() map[string]host.VolumeState
}

// Describe implements prometheus.Collector.
func (SnapshotFailures) Describe(out chan<- *prometheus.Desc) { out <- snapshotsFailed }

// Collect implements prometheus.Collector.
func (s SnapshotFailures) Collect(out chan<- prometheus.Metric) {
	failed := s.Failures()
	for name := range s.Sizes() {
		out <- metric.Total(snapshotsFailed, float64(failed[name]), name)
	}
}

// VolumeBackupFailures counts the scheduled backups that have failed.
func VolumeBackupFailures(count func() int) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "warren_volume_backup_failures_total", Help: "Scheduled backups of volumes that have failed since warren started.",
	}, func() float64 { return float64(count()) })
}

var backupAge = metric.Desc("warren_backup_age_seconds", "Time since the newest scheduled backup was last seen to hold everything.")

// BackupAge collects the time since the newest scheduled backup was last seen to hold everything.
type BackupAge func() time.Time

// Describe implements prometheus.Collector.
func (BackupAge) Describe(out chan<- *prometheus.Desc) { out <- backupAge }

// Collect implements prometheus.Collector. Without a backup there is no age.
func (b BackupAge) Collect(out chan<- prometheus.Metric) {
	if at := b(); !at.IsZero() {
		out <- metric.Gauge(backupAge, time.Since(at).Seconds())
	}
}
