package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

var upgradeNodes = desc("warren_upgrade_nodes",
	"Nodes that the Upgrade has or has not yet upgraded.", "version", "phase", "upgraded")

func collectUpgrade(s *control.Snapshot, out chan<- prometheus.Metric) {
	for o := range each[v1.Upgrade](s) {
		if st := &o.Status; st.Phase != "" {
			out <- gauge(upgradeNodes, float64(st.Upgraded), st.Version, string(st.Phase), "true")
			out <- gauge(upgradeNodes, float64(st.Nodes-st.Upgraded), st.Version, string(st.Phase), "false")
		}
	}
}
