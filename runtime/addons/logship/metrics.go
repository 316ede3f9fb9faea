package logship

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/metric"
)

var (
	logLines = metric.Desc("warren_log_lines_total",
		"Lines of this node that were sent, or dropped: over_budget, deleted or rejected.", "target", "outcome")
	logWaiting = metric.Desc("warren_log_waiting_lines", "Lines that this node has yet to send.", "target")
	logGaps    = metric.Desc("warren_log_gaps_total", "Places where lines may have been deleted uncounted.", "target")
	logBudget  = metric.Desc("warren_log_budget_used_bytes", "What this node has used of the daily budget.", "target")
)

// Collector has the metrics of this node's shippers, which are more recent than their stored status.
type Collector func() []*v1.LogShipper

// Describe implements prometheus.Collector.
func (Collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{logLines, logGaps, logWaiting, logBudget} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (reports Collector) Collect(out chan<- prometheus.Metric) {
	// The shippers of a target and of its successor can exist side by side for a moment.
	latest := map[string]*v1.LogShipper{}
	for _, s := range reports() {
		if other := latest[s.Spec.Target]; other == nil || other.Metadata.UID < s.Metadata.UID {
			latest[s.Spec.Target] = s
		}
	}
	for target, s := range latest {
		lines := s.Status.Lines
		out <- metric.Total(logLines, float64(lines.Sent), target, "sent")
		out <- metric.Total(logLines, float64(lines.OverBudget), target, "over_budget")
		out <- metric.Total(logLines, float64(lines.Deleted), target, "deleted")
		out <- metric.Total(logLines, float64(lines.Rejected), target, "rejected")
		out <- metric.Total(logGaps, float64(lines.Gaps), target)
		out <- metric.Gauge(logWaiting, float64(lines.Waiting), target)
		out <- metric.Gauge(logBudget, float64(s.Status.BudgetUsed), target)
	}
}
