package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
)

var ingressesDesc = metric.Desc("warren_ingresses", "Ingresses of the cluster; counted by the leader.", "ready")

func collectIngresses(s *control.Snapshot, out chan<- prometheus.Metric) {
	count := map[bool]int{}
	for o := range each[v1.Ingress](s) {
		count[v1.IngressReady(o).Status == meta.True]++
	}
	for _, ready := range []bool{true, false} {
		out <- metric.Gauge(ingressesDesc, float64(count[ready]), strconv.FormatBool(ready))
	}
}
