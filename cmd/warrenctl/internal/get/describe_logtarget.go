package get

import (
	"cmp"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/why"
)

func (d describer) logTarget(t *v1.LogTarget) [][2]string {
	return append(logSettingsLines(&t.Spec), why.DescribeShipping(d.input(), t)...)
}

func (d describer) logShipper(s *v1.LogShipper) [][2]string {
	return append(logSettingsLines(&s.Spec.Settings), [2]string{"node " + s.Spec.Node, why.DescribeShipper(d.input(), s)})
}

func logSettingsLines(s *v1.LogTargetSpec) [][2]string {
	return [][2]string{
		{"url", s.URL},
		{"site", s.Site},
		{"logs of", cmp.Or(strings.Join(s.Include, ", "), "all services and jobs")},
		{"except", strings.Join(s.Exclude, ", ")},
		{"budget", v1.Size(s.DailyBudget) + " per day and node"},
	}
}
