package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/metric"
)

var diskFaultDesc = metric.Desc("warren_node_disk_fault",
	"1 while the data directory or a separate disk for volumes cannot be written for this reason.", "reason")

var diskFaultReasons = []v1.DiskFaultReason{v1.DiskReadOnly, v1.DiskStalled, v1.DiskNoInodes, v1.DiskNoSpace, v1.DiskIOError}

// DiskFault collects the fault of the data directory, or else that of a separate disk for volumes.
type DiskFault func() v1.DiskFault

// Describe implements prometheus.Collector.
func (DiskFault) Describe(out chan<- *prometheus.Desc) { out <- diskFaultDesc }

// Collect implements prometheus.Collector.
func (f DiskFault) Collect(out chan<- prometheus.Metric) {
	values := map[v1.DiskFaultReason]float64{f().Reason: 1}
	for _, reason := range diskFaultReasons {
		out <- metric.Gauge(diskFaultDesc, values[reason], string(reason))
	}
}
