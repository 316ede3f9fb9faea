package metrics

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

func TestShortages(t *testing.T) {
	n := meta.New[v1.Node]("n1")
	n.Status.Shortages = []v1.Shortage{{Resource: v1.SharedDisk, Path: "/data"}, {Resource: v1.SharedMemory, Acute: true, Offender: "ads"}}
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		collectShortages(control.NewSnapshot(v1.Kinds, []meta.Object{n}, 1), out)
	}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	byOffender := map[string]float64{}
	for _, m := range families[0].GetMetric() {
		byOffender[m.GetLabel()[1].GetValue()] = m.GetGauge().GetValue()
	}
	if len(byOffender) != 2 || byOffender[""] != 1 || byOffender["ads"] != 2 {
		t.Errorf("values by offender = %v, want 1 for none and 2 for ads", byOffender)
	}
}
