package metrics

import (
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
)

var (
	floatingHeld    = metric.Desc("warren_floating_address_held", "1 if this node holds a floating address, 0 if it is only selected.", "address")
	floatingReady   = metric.Desc("warren_floating_address_ready", "1 if exactly one node holds a floating address, and that is healthy.", "name", "address")
	floatingStandby = metric.Desc("warren_floating_address_standby_nodes", "Healthy nodes that would take a floating address over.", "name", "address")
)

// Floating collects which floating addresses this node holds. It needs no manager.
type Floating func() map[netip.Addr]bool

// Describe implements prometheus.Collector.
func (Floating) Describe(out chan<- *prometheus.Desc) { out <- floatingHeld }

// Collect implements prometheus.Collector.
func (f Floating) Collect(out chan<- prometheus.Metric) {
	for address, held := range f() {
		out <- metric.Gauge(floatingHeld, oneIf(held), address.String())
	}
}

// collectFloating reports each floating address as the leader sees it.
func collectFloating(s *control.Snapshot, out chan<- prometheus.Metric) {
	for a := range each[v1.FloatingAddress](s) {
		out <- metric.Gauge(floatingReady, oneIf(a.Status.Conditions.Find(v1.ConditionReady).Status == meta.True), a.Metadata.Name, a.Spec.Address)
		out <- metric.Gauge(floatingStandby, float64(len(a.Status.Standby)), a.Metadata.Name, a.Spec.Address)
	}
}
