package pages

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
)

// plot is a chart in a box of plotWidth by plotHeight.
type plot struct {
	Title, Value, Detail string
	Top, Span            string // the labels of the axes
	Line, Area           string // SVG paths
}

const plotWidth, plotHeight = 300, 80

// usageSection plots the sum of the running ones of some tasks.
func (v *view) usageSection(of meta.Key, tasks []meta.Object) section {
	var nodes []string
	for _, o := range tasks {
		if t := o.(*v1.Task); t.Spec.Node != "" && !t.Status.Phase.Terminal() {
			nodes = append(nodes, t.Spec.Node)
		}
	}
	slices.Sort(nodes)
	return v.plotsSection(of, slices.Compact(nodes))
}

func (v *view) plotsSection(of meta.Key, nodes []string) section {
	s := section{ID: "usage", Title: "Usage", Empty: "Measuring…"}
	var missing []string
	nodes = slices.DeleteFunc(nodes, func(name string) bool {
		n, ok := v.get(v1.NodeKind, name).(*v1.Node)
		if down := !ok || n.Status.State == v1.NodeDown; !down {
			return false
		}
		missing = append(missing, name)
		return true
	})
	points, silent := v.site.Plot(of, nodes)
	if missing = append(missing, silent...); len(missing) > 0 {
		s.Note = "Not counted, for lack of an answer: " + strings.Join(missing, ", ")
	}
	if len(nodes) == len(silent) {
		s.Empty = ctl.When(len(missing) == 0, "No task runs.") + ctl.When(len(missing) > 0, "No measurements.")
		return s
	}
	if len(points) == 0 {
		return s
	}
	last, gap := points[len(points)-1], 3*site.Interval(len(nodes))
	cpu := chart(points, gap, 0.025, func(p site.Point) float64 { return p.CPU }, func(cores float64) string { return fmt.Sprintf("%g%%", math.Round(cores*1000)/10) })
	memory := chart(points, gap, 1<<20, func(p site.Point) float64 { return float64(p.Memory) }, func(n float64) string { return v1.Size(meta.Bytes(n)) })
	cpu.Title, memory.Title = "Processor", "Memory"
	cpu.Detail, memory.Detail = "of a core", ctl.When(last.MemoryLimit > 0, "of "+v1.Size(meta.Bytes(last.MemoryLimit)))
	s.Plots = []plot{cpu, memory}
	return s
}

// chart draws a value over time, from zero to a power of two times unit. It does not join points that are further apart than gap.
func chart(points []site.Point, gap time.Duration, unit float64, value func(site.Point) float64, format func(float64) string) plot {
	end := points[len(points)-1].Time
	span := min(max(end.Sub(points[0].Time), 30*time.Second), site.History)
	top := unit
	for _, p := range points {
		for value(p) > 0.95*top {
			top *= 2
		}
	}
	var line, area strings.Builder
	for from := 0; from < len(points); {
		to := from + 1
		for to < len(points) && points[to].Time.Sub(points[to-1].Time) <= gap {
			to++
		}
		x := func(p site.Point) float64 { return plotWidth * (1 - end.Sub(p.Time).Seconds()/span.Seconds()) }
		path := strings.Join(ctl.Collect(points[from:to], func(p site.Point) string {
			return fmt.Sprintf("%.1f %.1f", x(p), plotHeight*(1-value(p)/top))
		}), "L")
		fmt.Fprintf(&line, "M%sh0", path) // a single point is a dot
		fmt.Fprintf(&area, "M%.1f %dL%sV%dz", x(points[from]), plotHeight, path, plotHeight)
		from = to
	}
	return plot{Value: format(value(points[len(points)-1])), Top: format(top), Span: v1.Age(end.Add(-span), end) + " ago", Line: line.String(), Area: area.String()}
}
