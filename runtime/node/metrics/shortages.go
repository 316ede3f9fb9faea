package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
)

var shortageDesc = metric.Desc("warren_shortage",
	"Something that the tasks of a node share is running out: 1 for a warning, 2 while it is acute.",
	"node", "resource", "path", "offender")

func collectShortages(s *control.Snapshot, out chan<- prometheus.Metric) {
	for n := range each[v1.Node](s) {
		for _, x := range v1.ShortagesOf(n) {
			level := 1.0
			if x.Acute {
				level = 2
			}
			out <- metric.Gauge(shortageDesc, level, n.Metadata.Name, string(x.Resource), x.Path, x.Offender)
		}
	}
}
