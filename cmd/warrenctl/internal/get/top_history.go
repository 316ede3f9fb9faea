package get

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/usage"
)

// plotSteps is the width of a plot in characters.
const plotSteps = 24

// historyOrders have the number by which series are sorted, highest first.
var historyOrders = map[string]func(usage.Point) float64{
	"cpu": usage.Point.HighCPU, "memory": usage.Point.HighMemory, "disk": usage.Point.HighDisk, "name": func(usage.Point) float64 { return 0 },
}

func checkHistoryFlags(c *cli.Context) error {
	switch since, form := c.Duration("since"), c.String("output"); {
	case !c.IsSet("since") && c.IsSet("output"):
		return ctl.Usagef("--output needs --since")
	case !c.IsSet("since"):
	case since < time.Minute || since > usage.Day:
		return ctl.Usagef("--since %v: use 1m to 24h, since nodes remember one day", meta.Duration(since))
	case c.Bool("watch") || c.IsSet("interval"):
		return ctl.Usagef("--since shows the past, and takes neither --watch nor --interval")
	case historyOrders[c.String("sort-by")] == nil:
		return ctl.Usagef("--sort-by %s: with --since, use one of %s", c.String("sort-by"), strings.Join(meta.SortedKeys(historyOrders), ", "))
	case form != "" && form != "json" && form != "yaml":
		return ctl.Usagef("--output %s: use json or yaml", form)
	}
	return nil
}

// showHistory is top --since.
func showHistory(p *ctl.Program, c *cli.Context, s *client.Store, kind *meta.Kind, named topSelection) error {
	var of meta.Key
	var objects []meta.Object
	nodes, err := historyNodes(p, c, s, kind, named)
	if err != nil {
		return err
	}
	if kind == v1.NodeKind {
		of.Kind = kind.Name
	} else {
		kinds := []string{v1.ServiceKind.Name, v1.JobKind.Name, v1.CronJobKind.Name, v1.RevisionKind.Name}
		if objects, _, err = named.project.View(s, client.Filter{Kinds: kinds}).List(c.Context); err != nil {
			return err
		}
		for i, key := range named.keys {
			if key.Kind == v1.TaskKind.Name { // the history outlasts tasks, and does not tell them apart
				t, err := s.Get(c.Context, key)
				if err != nil {
					return ctl.ObjectError(key, err)
				}
				named.keys[i] = v1.WorkloadOf(t.(*v1.Task))
			}
		}
	}
	since, form := c.Duration("since"), c.String("output")
	step := (since + plotSteps*time.Second - 1) / plotSteps / time.Second * time.Second
	if form != "" {
		step = max(since/144, time.Minute)
	}
	wanted := []meta.Key{of}
	if kind != v1.NodeKind && len(named.keys) > 0 {
		wanted = named.keys
	}
	all, gaps, now := []usage.Series{}, []string{}, p.Now()
	for _, key := range wanted {
		ctx, cancel := context.WithTimeout(c.Context, ctl.NodeTimeout)
		request := usage.Request(key, since, step)
		answers := usage.Ask(ctx, s.Host, nodes, request)
		cancel()
		for _, a := range answers {
			if gap := a.Gap(since); gap != "" && !slices.Contains(gaps, gap) {
				gaps = append(gaps, gap)
			}
		}
		if !slices.ContainsFunc(answers, func(a usage.Answer) bool { return a.Err == nil }) {
			return answers[0].Failure()
		}
		all = append(all, usage.Sum(answers, request, now)...)
	}
	for _, gap := range gaps {
		p.Note("%s", gap)
	}
	known := map[meta.Key]meta.Object{}
	for _, o := range objects {
		known[o.Key()] = o
	}
	isDeleted := func(x usage.Series) bool {
		o := known[x.Key]
		exists := o != nil && (x.UID == 0 || x.UID == o.Meta().UID)
		return kind != v1.NodeKind && !exists
	}
	all = slices.DeleteFunc(all, func(x usage.Series) bool { return !named.isEverything() && isDeleted(x) })
	by := historyOrders[c.String("sort-by")]
	slices.SortStableFunc(all, func(a, b usage.Series) int {
		return cmp.Compare(usage.Highest(b.Points, by), usage.Highest(a.Points, by))
	})
	if form != "" {
		return printer.Document(p, form, struct {
			StepSeconds int64          `json:"stepSeconds"`
			Items       []usage.Series `json:"items"`
			Gaps        []string       `json:"gaps"`
		}{int64(step / time.Second), all, gaps})
	}
	t := printer.Table{{"NAME", "CPU", "PEAK", "MEMORY", "PEAK", "LIMIT", "DISK", "RESTARTS", "MARKS"}}
	for _, x := range all {
		name := ctl.RefName(x.Kind, x.Name) + ctl.When(isDeleted(x), " (deleted)")
		t = append(t, append([]string{name}, historyCells(x, step, now, func(k meta.Key) meta.Object { return known[k] })...))
	}
	t.Print(p.Out)
	return nil
}

// historyNodes returns the nodes to ask. A service may have run on any of them.
func historyNodes(p *ctl.Program, c *cli.Context, s *client.Store, kind *meta.Kind, named topSelection) ([]string, error) {
	if kind == v1.NodeKind && !named.isEverything() {
		return slices.Compact(slices.Sorted(slices.Values(ctl.Collect(named.keys, func(k meta.Key) string { return k.Name })))), nil
	}
	if c.String("node") != "" {
		return []string{c.String("node")}, nil
	}
	nodes, err := topNodes(p, c.Context, s, "")
	if err != nil || nodes[0] != "" {
		return nodes, err
	}
	info, err := s.Info(c.Context)
	return []string{info.Node}, err
}

func historyCells(x usage.Series, step time.Duration, now time.Time, find func(meta.Key) meta.Object) []string {
	var peak usage.Point
	for _, p := range x.Points {
		peak.PeakCPU, peak.Disk = max(peak.PeakCPU, p.PeakCPU), max(peak.Disk, p.Disk)
		if p.PeakMemory >= peak.PeakMemory {
			peak.PeakMemory, peak.MemoryLimit = p.PeakMemory, p.MemoryLimit
		}
	}
	plot := func(value func(usage.Point) float64, least float64) string {
		bars, out := []rune("▁▂▃▄▅▆▇█"), []rune(strings.Repeat("·", plotSteps))
		top := max(usage.Highest(x.Points, value), least)
		for _, p := range x.Points {
			if i := plotSteps - 1 - int(now.Sub(p.Time)/step); i >= 0 {
				out[i] = bars[int(math.Round(max(value(p), 0)/top*7))]
			}
		}
		return string(out)
	}
	size := func(n int64) string { return ctl.When(n > 0, v1.Size(meta.Bytes(n))) }
	restarts, marks := 0, []string{}
	for _, m := range usage.Totals(x.Marks) {
		if m.Kind == usage.Restart {
			restarts = m.Count
		} else {
			marks = append(marks, m.Describe(x.Key, find, now))
		}
	}
	const leastCores = 0.025 // so that the noise of an idle task stays flat
	return []string{plot(usage.Point.HighCPU, leastCores), meta.CPU(1000 * peak.PeakCPU).String(), plot(usage.Point.HighMemory, 1),
		size(peak.PeakMemory), size(peak.MemoryLimit), size(peak.Disk), fmt.Sprint(restarts), strings.Join(marks, "; ")}
}
