package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
)

var upgradeNodes = metric.Desc("warren_upgrade_nodes",
	"Nodes that the Upgrade has or has not yet upgraded.", "version", "phase", "upgraded")

func collectUpgrade(s *control.Snapshot, out chan<- prometheus.Metric) {
	for o := range each[v1.Upgrade](s) {
		if st := &o.Status; st.Phase != "" {
			out <- metric.Gauge(upgradeNodes, float64(st.Upgraded), st.Version, string(st.Phase), "true")
			out <- metric.Gauge(upgradeNodes, float64(st.Nodes-st.Upgraded), st.Version, string(st.Phase), "false")
		}
	}
}
