package usage

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// HighCPU is what plots show: the mean, or the peak of one container if that is higher.
func (p Point) HighCPU() float64 { return float64(max(p.CPU, p.PeakCPU)) }

// HighMemory is like HighCPU.
func (p Point) HighMemory() float64 { return float64(max(p.Memory, p.PeakMemory)) }

// HighDisk is like HighCPU. Volumes are measured too rarely to have peaks.
func (p Point) HighDisk() float64 { return float64(p.Disk) }

// Highest returns the highest value of some points, or 0.
func Highest(points []Point, value func(Point) float64) (top float64) {
	for _, p := range points {
		top = max(top, value(p))
	}
	return top
}

// Totals returns the last mark of each kind, with the count of all.
func Totals(marks []Mark) (totals []Mark) {
	for _, m := range marks {
		if i := slices.IndexFunc(totals, func(t Mark) bool { return t.Kind == m.Kind }); i >= 0 {
			m.Count += totals[i].Count
			totals = slices.Delete(totals, i, i+1)
		}
		totals = append(totals, m)
	}
	return totals
}

// Describe words a mark in the series of a subject, like "2 deployments, the last 3h ago: revision 4". find returns nil
// for an object that is not known.
func (m Mark) Describe(subject meta.Key, find func(meta.Key) meta.Object, now time.Time) string {
	what := map[string]string{Deployment: "deployment", Restart: "restart", OOMKill: "OOM kill", Eviction: "eviction"}[m.Kind]
	if m.Count > 1 {
		what = fmt.Sprintf("%d %ss, the last", m.Count, what)
	}
	text := what + " " + v1.Age(m.Time, now) + " ago"
	if subject.Kind == v1.NodeKind.Name {
		return text + ": " + strings.ToLower(m.Of.String())
	}
	if r, ok := find(meta.Key{Kind: v1.RevisionKind.Name, Name: v1.RevisionName(m.Of.Name, m.Template)}).(*v1.Revision); ok {
		return fmt.Sprintf("%s: revision %d", text, r.Spec.Number)
	}
	return text
}
