package why

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/mask"
)

// maxShippers is the number of nodes in an answer.
const maxShippers = 10

func (s *explainer) logTarget(t *v1.LogTarget) {
	s.setCauseUpTo(health.Healthy, "is ready: all nodes send their logs to %s", mask.LogURL(t.Spec.URL))
	s.addSelection(&t.Spec)
	all := DescribeShipping(s.Input, t)
	for _, line := range all[:min(len(all), maxShippers)] {
		s.addDetail("%s: %s", line[0], line[1])
	}
	if len(all) > maxShippers {
		s.addCommand("warrenctl describe logtarget/%s   # all %d nodes", t.Metadata.Name, len(all))
	}
	s.events(false)
}

// addSelection names the patterns that match nothing. They do not count against health: the workload may come later.
func (s *explainer) addSelection(spec *v1.LogTargetSpec) {
	var workloads []meta.Key
	for _, kind := range []*meta.Kind{v1.ServiceKind, v1.JobKind, v1.CronJobKind} {
		s.Snapshot.Each(kind.Name, func(o meta.Object) bool {
			workloads = append(workloads, o.Key())
			return true
		})
	}
	if len(spec.Include) > 0 && s.assessment.Health == health.Healthy && !slices.ContainsFunc(workloads, spec.Selects) {
		s.setCause("is ready, but selects no workload, so no logs go to %s", mask.LogURL(spec.URL))
	}
	addUnmatched := func(field string, patterns []string) {
		for _, pattern := range patterns {
			only := v1.LogTargetSpec{Include: []string{pattern}}
			if !slices.ContainsFunc(workloads, only.Selects) {
				s.addDetail("%s in %s matches nothing", pattern, field)
			}
		}
	}
	addUnmatched("include", spec.Include)
	addUnmatched("exclude", spec.Exclude)
}

func (s *explainer) logShipper(shipper *v1.LogShipper) {
	s.setCauseUpTo(health.Healthy, "sends the logs of node %s", shipper.Spec.Node)
	if report := DescribeShipper(s.Input, shipper); report != "" {
		s.addDetail("%s", report)
	}
	s.addCommand("warrenctl why logtarget/%s", shipper.Spec.Target)
}

// DescribeShipping returns each node and how it does for a target, the worst first.
func DescribeShipping(v health.Input, t *v1.LogTarget) (lines [][2]string) {
	for _, n := range v.ShippingByNode(t) {
		text := strings.Trim(n.Message+"; "+DescribeShipper(v, n.Shipper), "; ")
		lines = append(lines, [2]string{"node " + n.Node, text})
	}
	return lines
}

// DescribeShipper returns the figures of a node's last report, or "" if there is none.
func DescribeShipper(v health.Input, s *v1.LogShipper) string {
	if s == nil || s.Status.Time.IsZero() {
		return ""
	}
	lines := s.Status.Lines
	text := count(int(lines.Sent), "line") + " sent"
	add := func(n int64, what string) {
		if n > 0 {
			text += fmt.Sprintf(", %d %s", n, what)
		}
	}
	add(lines.Waiting, "waiting")
	add(lines.OverBudget, "dropped for the budget")
	add(lines.Deleted, "deleted unsent")
	add(lines.Rejected, "rejected")
	if lines.Gaps > 0 {
		text += ", " + count(int(lines.Gaps), "gap") + " of unknown size"
	}
	return fmt.Sprintf("%s, %s of %s used (as of %s ago)", text,
		v1.Size(s.Status.BudgetUsed), v1.Size(s.Spec.Settings.DailyBudget), v1.Age(s.Status.Time, v.Now))
}
