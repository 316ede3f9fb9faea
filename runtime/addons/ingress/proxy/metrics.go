package proxy

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/runtime/internal/metric"
)

var (
	ingressRequests = metric.Desc("warren_ingress_requests_total", "Requests by ingress and class of status, like 2xx. The ingress is empty if no rule matched.",
		"ingress", "code")
	ingressDuration    = metric.Desc("warren_ingress_request_duration_seconds", "Time from a request until its response begins.")
	ingressConnections = metric.Desc("warren_ingress_connections", "Open connections of clients.")
	ingressRefused     = metric.Desc("warren_ingress_refused_connections_total", "Connections that were refused because too many were open.")
)

// Collector collects what the ingress has counted. There is nothing while it does not run.
type Collector struct{ Supervisor *Supervisor }

// Describe implements prometheus.Collector.
func (*Collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{ingressRequests, ingressDuration, ingressConnections, ingressRefused} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *Collector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), metric.Timeout)
	defer cancel()
	if s, err := m.Supervisor.Stats(ctx); err == nil {
		collectStats(s, out)
	}
}

func collectStats(s Stats, out chan<- prometheus.Metric) {
	for name, classes := range s.Requests {
		for i, n := range classes {
			if n > 0 {
				out <- metric.Total(ingressRequests, float64(n), name, strconv.Itoa(i+1)+"xx")
			}
		}
	}
	var count uint64
	buckets := map[float64]uint64{}
	for i, n := range s.Durations {
		if count += n; i < len(DurationBounds) {
			buckets[DurationBounds[i]] = count
		}
	}
	out <- prometheus.MustNewConstHistogram(ingressDuration, count, s.Seconds, buckets)
	out <- metric.Gauge(ingressConnections, float64(s.Connections))
	out <- metric.Total(ingressRefused, float64(s.Refused))
}
