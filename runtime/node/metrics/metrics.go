// Package metrics holds what a node counts and serves at /metrics. etcd, Go and the process register their own metrics in the default registry.
package metrics

import (
	"errors"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/store"
)

// Metrics counts what happens. What is read only for a scrape has collectors, which parts of the node register.
type Metrics struct {
	Registry   *prometheus.Registry
	Engines    *engines
	AuditLost  prometheus.Counter
	VIPRepairs prometheus.Counter

	reconciles struct {
		outcomes, operations *prometheus.CounterVec
		seconds              *prometheus.HistogramVec
	}
	commits struct {
		outcomes *prometheus.CounterVec
		bytes    prometheus.Counter
		seconds  prometheus.Histogram
	}
	tasks struct {
		starts, exits *prometheus.CounterVec
		restarts      prometheus.Counter
		startSeconds  prometheus.Histogram
	}
	pulls struct {
		outcomes *prometheus.CounterVec
		bytes    prometheus.Counter
		seconds  prometheus.Histogram
	}
	vips struct {
		ports, backends prometheus.Gauge
		seconds         prometheus.Histogram
	}
}

// New returns metrics with nothing counted yet.
func New() *Metrics {
	m := &Metrics{Registry: prometheus.NewRegistry(), Engines: &engines{}}
	m.Registry.MustRegister(m.Engines)
	auto := promauto.With(m.Registry)
	counters := func(name, help string, labels ...string) *prometheus.CounterVec {
		return auto.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	counter := func(name, help string) prometheus.Counter {
		return auto.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return auto.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	times := func(name, help string, first, factor float64, buckets int) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(first, factor, buckets)}
	}

	m.reconciles.outcomes = counters("warren_reconciles_total", "Reconciles by controller and outcome: written, unchanged, conflict, failed.", "controller", "outcome")
	m.reconciles.operations = counters("warren_commit_operations_total", "Objects written by controllers, including events.", "controller")
	m.reconciles.seconds = auto.NewHistogramVec(times("warren_reconcile_duration_seconds", "Duration of a reconcile with its commit.", 0.0001, 4, 8), []string{"controller"})

	m.commits.outcomes = counters("warren_store_commits_total", "Commits to the store by outcome: committed, conflict, fenced, unknown, failed.", "outcome")
	m.commits.bytes = counter("warren_store_commit_bytes_total", "Bytes of the committed objects.")
	m.commits.seconds = auto.NewHistogram(times("warren_store_commit_duration_seconds", "Duration of a commit, including the disk.", 0.0005, 2, 12))
	m.AuditLost = counter("warren_audit_lost_total", "Changes by people that could not be written to the audit log.")

	m.tasks.starts = counters("warren_task_starts_total", "Attempts to start a task's process: started, failed, rejected.", "outcome")
	m.tasks.startSeconds = auto.NewHistogram(times("warren_task_start_duration_seconds", "Time from a present image to a running process.", 0.05, 2, 10))
	m.tasks.restarts = counter("warren_task_restarts_total", "Starts in place, after the first of a task.")
	m.tasks.exits = counters("warren_task_exits_total", "Processes that ended by themselves: completed, failed, oom_killed, disk_limit, lost.", "outcome")
	m.pulls.outcomes = counters("warren_image_pulls_total", "Pulls from registries: pulled, failed, given_up.", "outcome")
	m.pulls.seconds = auto.NewHistogram(times("warren_image_pull_duration_seconds", "Duration of a successful pull.", 0.25, 2, 13))
	m.pulls.bytes = counter("warren_image_pull_bytes_total", "Bytes received from registries.")

	m.vips.ports = gauge("warren_vip_ports", "Ports of services that this node forwards to tasks.")
	m.vips.backends = gauge("warren_vip_backends", "Tasks that it forwards to, counted for each port.")
	m.vips.seconds = auto.NewHistogram(times("warren_vip_update_duration_seconds", "Duration of a change of the packet rules for services.", 0.0001, 4, 8))
	m.VIPRepairs = counter("warren_vip_repairs_total", "Repairs of warren's packet rules after others had changed them.")
	return m
}

// Reconciled counts a reconcile of an engine.
func (m *Metrics) Reconciled(o control.Outcome) {
	outcome := "unchanged"
	switch {
	case errors.Is(o.Err, store.ErrConflict):
		outcome = "conflict"
	case o.Err != nil:
		outcome = "failed"
	case o.Ops > 0:
		outcome = "written"
		m.reconciles.operations.WithLabelValues(o.Controller).Add(float64(o.Ops))
	}
	m.reconciles.outcomes.WithLabelValues(o.Controller, outcome).Inc()
	m.reconciles.seconds.WithLabelValues(o.Controller).Observe(o.Took.Seconds())
}

// Committed counts a commit of controllers, people or the node itself.
func (m *Metrics) Committed(o store.Outcome) {
	outcome := "failed"
	switch {
	case o.Err == nil:
		outcome = "committed"
		m.commits.bytes.Add(float64(o.Bytes))
		m.commits.seconds.Observe(o.Took.Seconds())
	case errors.Is(o.Err, store.ErrConflict):
		outcome = "conflict"
	case errors.Is(o.Err, store.ErrFenced):
		outcome = "fenced"
	case errors.Is(o.Err, store.ErrUnknown):
		outcome = "unknown"
	}
	m.commits.outcomes.WithLabelValues(outcome).Inc()
}

// Measured counts what the host does and sees.
func (m *Metrics) Measured(e host.Measurement) {
	switch e.Kind {
	case host.TaskStart:
		m.tasks.starts.WithLabelValues(e.Outcome).Inc()
		if e.Outcome != "started" {
			return
		}
		m.tasks.startSeconds.Observe(e.Duration.Seconds())
		if e.Restart {
			m.tasks.restarts.Inc()
		}
	case host.TaskExit:
		m.tasks.exits.WithLabelValues(e.Outcome).Inc()
	case host.ImagePull:
		m.pulls.outcomes.WithLabelValues(e.Outcome).Inc()
		if e.Outcome == "pulled" {
			m.pulls.seconds.Observe(e.Duration.Seconds())
		}
	case host.ImageBytes:
		m.pulls.bytes.Add(float64(e.Bytes))
	}
}

// VIPsUpdated records a change of the packet rules for services.
func (m *Metrics) VIPsUpdated(c loadbalancer.Stats) {
	m.vips.ports.Set(float64(c.Ports))
	m.vips.backends.Set(float64(c.Backends))
	m.vips.seconds.Observe(c.Took.Seconds())
}

// maxScrapes is how many scrapes may run at once: each reads the counters of all tasks.
const maxScrapes = 4

// Handler serves all metrics of the process.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(prometheus.Gatherers{prometheus.DefaultGatherer, m.Registry}, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: maxScrapes})
}
