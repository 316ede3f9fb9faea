package relayserver

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// MetricsHandler serves /metrics and /healthz.
func (s *Server) MetricsHandler(more ...prometheus.Collector) http.Handler {
	metrics := prometheus.NewRegistry()
	metrics.MustRegister(collector{s}, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	metrics.MustRegister(more...)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	return mux
}

type collector struct{ server *Server }

// Describe implements prometheus.Collector.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	s := c.server
	metric := func(kind prometheus.ValueType, name, help string, labels ...string) func(int64, ...string) {
		desc := prometheus.NewDesc("warren_relay_"+name, help, labels, nil)
		return func(n int64, values ...string) {
			out <- prometheus.MustNewConstMetric(desc, kind, float64(n), values...)
		}
	}
	links := metric(prometheus.GaugeValue, "site_links", "Connected managers of a site.", "site")
	lastContact := metric(prometheus.GaugeValue, "site_last_contact_timestamp_seconds",
		"When a site was last heard.", "site")
	for _, site := range s.Sites() {
		links(int64(len(site.Links)), site.Name)
		if !site.LastContact.IsZero() {
			lastContact(site.LastContact.Unix(), site.Name)
		}
	}
	s.mu.Lock()
	streams := len(s.streams)
	s.mu.Unlock()
	metric(prometheus.GaugeValue, "streams", "Open connections of users to sites.")(int64(streams))
	var stopped int64
	if s.RebootStop().IsInForce() {
		stopped = 1
	}
	metric(prometheus.GaugeValue, "reboots_stopped", "Whether the relay has stopped the reboots of all sites.")(stopped)
	metric(prometheus.CounterValue, "refused_total", "Requests without a valid key, token or role.")(s.refused.Load())
	bytes := metric(prometheus.CounterValue, "link_bytes_total", "Traffic of all links, without TLS.", "direction")
	bytes(s.received.Load(), "received")
	bytes(s.sent.Load(), "sent")
}
