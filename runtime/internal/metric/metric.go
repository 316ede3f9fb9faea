// Package metric shortens the collectors that read their values only for a scrape.
package metric

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Desc describes a metric of a collector.
func Desc(name, about string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, about, labels, nil)
}

// Gauge returns the current value of a metric.
func Gauge(d *prometheus.Desc, v float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

// Total returns the current value of a counter.
func Total(d *prometheus.Desc, v float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, labels...)
}

// Timeout limits the wait for counters. Those that take longer are left out.
const Timeout = 5 * time.Second
