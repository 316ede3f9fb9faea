package pages

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/explain/usage"
)

// plots are charts over the same time, with the same marks.
type plots struct {
	Ranges []tab
	Span   string // the label of the axis
	Charts []plot
	Marks  []plotMark
	Legend []plotMark
}

// plot is a chart in a box of plotWidth by plotHeight.
type plot struct {
	Title, Value, Detail string
	Top                  string // the label of the axis
	Line, Area           string // SVG paths
}

type plotMark struct {
	X           int
	Class, Text string
}

const plotWidth, plotHeight = 300, 80

// plotRange is a choice of ?range=.
type plotRange struct {
	name       string
	span, step time.Duration
}

var plotRanges = []plotRange{{"10m", site.History, time.Minute}, {"1h", time.Hour, time.Minute}, {"24h", usage.Day, 10 * time.Minute}}

const defaultRange = 1

// usageSection plots the sum of some tasks, and of those that their service or job had before.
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
	missing := slices.DeleteFunc(slices.Clone(nodes), v.isUp)
	nodes = slices.DeleteFunc(nodes, func(name string) bool { return !v.isUp(name) })
	live, silent := v.site.Plot(of, nodes)
	missing = append(missing, silent...)
	if len(nodes) == len(silent) {
		s.Empty, live = ctl.When(len(missing) == 0, "No task runs.")+ctl.When(len(missing) > 0, "No measurements."), nil
	}

	p, r := &plots{}, plotRanges[defaultRange]
	if i := slices.IndexFunc(plotRanges, func(r plotRange) bool { return r.name == v.plotRange }); i >= 0 {
		r = plotRanges[i]
	}
	var past site.Past
	if t, ok := v.in.Object(of).(*v1.Task); ok { // the history does not tell tasks apart
		s.More = link{"History of " + strings.ToLower(v1.WorkloadOf(t).String()), v.urlOf(v1.WorkloadOf(t).Kind, v1.WorkloadOf(t).Name)}
	} else {
		past = v.past(of, r, nodes)
		p.Ranges = ctl.Collect(plotRanges, func(x plotRange) tab {
			return tab{link: link{x.name, v.urlOf(of.Kind, of.Name) + "?range=" + x.name}, Current: x == r}
		})
	}
	notes := past.Gaps[:min(len(past.Gaps), 3)]
	if len(missing) > 0 {
		notes = append([]string{"not counted, for lack of an answer: " + strings.Join(missing, ", ")}, notes...)
	}
	if note := strings.Join(notes, "; "); note != "" {
		s.Note = strings.ToUpper(note[:1]) + note[1:]
	}
	// A job that ended last night needs the ranges, although this one may be empty.
	hasEnded := len(nodes)+len(missing) == 0 && p.Ranges != nil
	if len(live)+len(past.Points) > 0 || hasEnded {
		v.draw(p, of, r, past, live, 3*site.Interval(len(nodes)))
		s.Plots = p
		if hasEnded {
			p.Charts[0].Detail = "no task runs"
		}
	}
	return s
}

func (v *view) isUp(node string) bool {
	n, ok := v.get(v1.NodeKind, node).(*v1.Node)
	return ok && n.Status.State != v1.NodeDown
}

// past returns the history of a node, or that of a service or job from all nodes, since it may have run on any.
func (v *view) past(of meta.Key, r plotRange, current []string) site.Past {
	want, nodes := site.Range{Of: of, Span: r.span, Step: r.step}, current
	tasks := v.where(v1.TaskKind, v1.ByNode, of.Name)
	if of.Kind != v1.NodeKind.Name {
		want.UID = v.in.Object(of).Meta().UID
		tasks = v.where(v1.TaskKind, v1.ByService, cmp.Or(ctl.When(of.Kind == v1.JobKind.Name, v1.JobService(of.Name)), of.Name))
		nodes = slices.DeleteFunc(ctl.Collect(v.all(v1.NodeKind), func(o meta.Object) string { return o.Meta().Name }), func(name string) bool {
			return !v.isUp(name) || v.state.OnWorker() && name != v.state.Info.Node
		})
	}
	var version int64 // changes with each start and end, which may have left a mark
	for _, o := range tasks {
		version += o.(*v1.Task).Status.StartedAt.Unix() + int64(o.(*v1.Task).Status.Failures)
	}
	return v.site.Past(want, nodes, current, version)
}

// draw joins the history with the last unbroken stretch of the live points, which are at most gap apart.
func (v *view) draw(p *plots, of meta.Key, r plotRange, past site.Past, live []site.Point, gap time.Duration) {
	end, from := time.Now(), max(len(live)-1, 0)
	for from > 0 && live[from].Time.Sub(live[from-1].Time) <= gap {
		from--
	}
	var now site.Point
	var recent []usage.Point
	for _, now = range live[from:] {
		recent, end = append(recent, usage.Point{Time: now.Time, CPU: float32(now.CPU), Memory: now.Memory}), now.Time
	}
	since, older := cmp.Or(past.Since, end), past.Points
	if len(recent) > 0 {
		older = slices.DeleteFunc(slices.Clone(older), func(x usage.Point) bool { return x.Time.Sub(recent[0].Time) >= r.step })
		if n := len(older); n > 0 && older[n-1].Time.After(recent[0].Time) {
			older[n-1].Time = recent[0].Time
		}
		since = slices.MinFunc([]time.Time{since, recent[0].Time}, time.Time.Compare)
	}
	a := axis{known: since, end: end, span: min(max(end.Sub(since), 30*time.Second), r.span), step: r.step}
	p.Span = v1.Age(end.Add(-a.span), end) + " ago"

	size := func(n float64) string { return v1.Size(meta.Bytes(n)) }
	percent := func(cores float64) string { return fmt.Sprintf("%g%%", math.Round(cores*1000)/10) }
	cpu, memory := a.chart(older, recent, 0.025, usage.Point.HighCPU, percent), a.chart(older, recent, 1<<20, usage.Point.HighMemory, size)
	cpu.Title, memory.Title = "Processor", "Memory"
	cpu.Value, memory.Value = "-", "-"
	if len(recent) > 0 {
		cpu.Value, cpu.Detail = percent(now.CPU), "of a core"
		memory.Value, memory.Detail = size(float64(now.Memory)), ctl.When(now.MemoryLimit > 0, "of "+size(float64(now.MemoryLimit)))
	}
	p.Charts = []plot{cpu, memory}
	if usage.Highest(past.Points, usage.Point.HighDisk) > 0 {
		disk := a.chart(past.Points, nil, 1<<20, usage.Point.HighDisk, size)
		disk.Title, disk.Value = "Disk", size(past.Points[len(past.Points)-1].HighDisk())
		disk.Detail = ctl.When(of.Kind != v1.NodeKind.Name, "in volumes")
		p.Charts = append(p.Charts, disk)
	}

	markOf := func(m usage.Mark) plotMark {
		return plotMark{a.x(m.Time), strings.ToLower(m.Kind), m.Describe(of, v.in.Object, v.in.Now)}
	}
	p.Legend = ctl.Collect(usage.Totals(past.Marks), markOf)
	for _, m := range slices.Backward(past.Marks) {
		x := markOf(m)
		if !slices.ContainsFunc(p.Marks, func(o plotMark) bool { return o.Class == x.Class && o.X-x.X < 4 }) { // or a crash loop hides the plot
			p.Marks = append(p.Marks, x)
		}
	}
}

// axis is the time of some charts, and the length of a point of their history.
type axis struct {
	known, end time.Time // nothing was measured before known
	span, step time.Duration
}

func (a axis) x(t time.Time) int {
	return int(math.Round(plotWidth * min(max(1-a.end.Sub(t).Seconds()/a.span.Seconds(), 0), 1)))
}

// chart draws a value from zero to a power of two times unit. Each frame has it, so it takes whole numbers and the
// highest value for each, and leaves out what lies on a level line.
func (a axis) chart(older, recent []usage.Point, unit float64, value func(usage.Point) float64, format func(float64) string) plot {
	top := unit
	for max(usage.Highest(older, value), usage.Highest(recent, value)) > 0.95*top {
		top *= 2
	}
	type vertex struct{ x, y int }
	var stretches [][]vertex
	var last time.Time
	for i, p := range slices.Concat(older, recent) {
		next := vertex{a.x(p.Time), int(math.Round(plotHeight * (1 - value(p)/top)))}
		if i == 0 || p.Time.Sub(last) > a.step*3/2 {
			first := next
			if i < len(older) {
				first.x = max(a.x(p.Time.Add(-a.step)), a.x(a.known))
			}
			stretches = append(stretches, []vertex{first})
		}
		last = p.Time
		s := &stretches[len(stretches)-1]
		switch n := len(*s); {
		case next.x <= (*s)[n-1].x:
			(*s)[n-1].y = min((*s)[n-1].y, next.y)
		case i < len(older) && n > 1 && [2]int{(*s)[n-2].y, (*s)[n-1].y} == [2]int{next.y, next.y}:
			(*s)[n-1] = next
		default:
			*s = append(*s, next)
		}
	}
	var line, area strings.Builder
	for _, s := range stretches {
		path := strings.Join(ctl.Collect(s, func(p vertex) string { return fmt.Sprint(p.x, p.y) }), "L")
		fmt.Fprintf(&line, "M%sh0", path) // a single point is a dot
		fmt.Fprintf(&area, "M%d %dL%sV%dz", s[0].x, plotHeight, path, plotHeight)
	}
	return plot{Top: format(top), Line: line.String(), Area: area.String()}
}
