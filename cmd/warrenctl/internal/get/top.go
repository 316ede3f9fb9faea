package get

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// TopCommand returns the verb top.
func TopCommand(p *ctl.Program) *cli.Command {
	flags := []cli.Flag{
		&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "keep updating until interrupted"},
		&cli.DurationFlag{Name: "interval", Value: time.Second, Usage: "time over which usage is measured"},
		&cli.StringFlag{Name: "sort-by", Value: "cpu", Usage: "cpu, memory, network, disk or name"},
		&cli.StringFlag{Name: "node", Usage: "show only this node (default: all)"},
		&cli.DurationFlag{Name: "since", Usage: "show the history of this last `TIME`, up to 24h, for each service, job or node"},
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "with --since: json or yaml"},
	}
	return &cli.Command{
		Name: "top", Usage: "show current resource usage of tasks and nodes", ArgsUsage: "nodes|tasks|TASK|KIND/NAME",
		Description: "CPU is in cores or thousandths (m), memory excludes what the kernel can reclaim at once, network and disk are in bytes per\n" +
			"second. The counters are read from the kernel on each request. With --since, top shows what the nodes remember.",
		Subcommands: []*cli.Command{
			{Name: "tasks", Aliases: []string{"task"}, Usage: "show current resource usage of tasks", ArgsUsage: "[TASK|service/NAME...]",
				Flags: append(slices.Clone(flags), resource.ProjectFlag()), Action: topAction(p, v1.TaskKind, taskTable)},
			{Name: "nodes", Aliases: []string{"node"}, Usage: "show current resource usage of nodes", ArgsUsage: "[NAME...]",
				Flags: flags, Action: topAction(p, v1.NodeKind, nodeTable)},
		},
	}
}

// sortOrders sorts by usage, highest first.
var sortOrders = map[string]func(a, b rates) int{
	"cpu":     func(a, b rates) int { return cmp.Compare(b.cpu, a.cpu) },
	"memory":  func(a, b rates) int { return cmp.Compare(b.now.Memory, a.now.Memory) },
	"network": func(a, b rates) int { return cmp.Compare(b.received+b.sent, a.received+a.sent) },
	"disk":    func(a, b rates) int { return cmp.Compare(b.read+b.wrote, a.read+a.wrote) },
	"name":    func(a, b rates) int { return 0 },
}

func topAction(p *ctl.Program, kind *meta.Kind, show func([]usageInterval, func(a, b rates) int) printer.Table) cli.ActionFunc {
	return func(c *cli.Context) error {
		by, ok := sortOrders[c.String("sort-by")]
		if !ok {
			return ctl.Usagef("--sort-by %s: use one of %s", c.String("sort-by"), strings.Join(meta.SortedKeys(sortOrders), ", "))
		}
		if c.Duration("interval") < time.Millisecond {
			return ctl.Usagef("--interval %v: at least 1ms", c.Duration("interval"))
		}
		if c.Args().Present() && c.IsSet("node") {
			return ctl.Usagef("use either names or --node")
		}
		if c.IsSet("project") && c.IsSet("node") {
			return ctl.Usagef("use either --project or --node")
		}
		if err := checkHistoryFlags(c); err != nil {
			return err
		}
		s, err := p.Client(c)
		if err != nil {
			return err
		}
		var nodes []string
		named, err := selectTop(c.Context, s, kind, resource.ProjectOf(c), c.Args().Slice())
		if err == nil && c.IsSet("since") {
			return showHistory(p, c, s, kind, named)
		}
		if err == nil && named.isEverything() {
			nodes, err = topNodes(p, c.Context, s, c.String("node"))
		}
		if err != nil {
			return err
		}
		away := false
		for before := []host.Usage(nil); ; {
			now, err := named.fetch(p, c.Context, s, nodes)
			if before != nil && c.Bool("watch") && isUnavailable(err) && c.Context.Err() == nil {
				if !away {
					p.Note("%v; waiting for it", err)
				}
				away = true
				if err := ctl.Sleep(c.Context, resource.RetryInterval); err != nil {
					return err
				}
				continue
			}
			if away = false; err != nil {
				return err
			}
			if before != nil {
				t := show(usageIntervals(before, now), by)
				if c.Bool("watch") && p.Interactive {
					_, _ = io.WriteString(p.RawOutput(), "\x1b[H\x1b[2J")
				}
				t.Print(p.Out)
				if !c.Bool("watch") {
					if len(t) == 1 {
						p.Note("no running tasks%s", ctl.When(len(named.silent) > 0, " on the nodes that answer"))
					}
					return nil
				}
			}
			before = now
			if err := ctl.Sleep(c.Context, c.Duration("interval")); err != nil {
				return err
			}
		}
	}
}

// isUnavailable reports whether a node does not answer for now, because it is stopped or still starting.
func isUnavailable(err error) bool {
	return errors.Is(err, store.ErrUnavailable) || errors.Is(err, host.ErrNotReady)
}

// rates is the usage of a task or node: rates, and current counters.
type rates struct {
	name                        string
	now                         host.Counters
	cpu                         meta.CPU
	received, sent, read, wrote int64 // bytes per second
}

// ratesBetween calculates rates from two measurements. A smaller counter has been reset.
func ratesBetween(name string, before, now host.Counters, d time.Duration) rates {
	rate := func(before, now int64) int64 {
		if d <= 0 || now < before {
			return 0
		}
		return int64(float64(now-before) / d.Seconds())
	}
	return rates{name: name, now: now,
		cpu:      meta.CPU(rate(before.CPU.Microseconds(), now.CPU.Microseconds()) / 1000),
		received: rate(before.Received, now.Received), sent: rate(before.Sent, now.Sent),
		read: rate(before.Read, now.Read), wrote: rate(before.Wrote, now.Wrote)}
}

func (u rates) cells() []string {
	return []string{perSecond(u.received), perSecond(u.sent), perSecond(u.read), perSecond(u.wrote), fmt.Sprint(u.now.Pids)}
}

func perSecond(n int64) string { return v1.Size(meta.Bytes(n)) + "/s" }

func taskTable(nodes []usageInterval, by func(a, b rates) int) printer.Table {
	var all []rates
	for _, l := range nodes {
		was := map[string]host.TaskUsage{}
		for _, t := range l.before.Tasks {
			was[t.Name] = t
		}
		for _, t := range l.now.Tasks {
			old, known := was[t.Name]
			if !known || old.Attempt != t.Attempt {
				old.Counters = t.Counters // its rate is not known yet
			}
			all = append(all, ratesBetween(t.Name, old.Counters, t.Counters, l.now.Time.Sub(l.before.Time)))
		}
	}
	slices.SortStableFunc(all, func(a, b rates) int { return cmp.Or(by(a, b), strings.Compare(a.name, b.name)) })
	t := printer.Table{{"NAME", "CPU", "MEMORY", "LIMIT", "RECEIVED", "SENT", "READ", "WRITTEN", "PIDS"}}
	for _, u := range all {
		limit := ctl.When(u.now.MemoryLimit > 0, v1.Size(meta.Bytes(u.now.MemoryLimit)))
		t = append(t, append([]string{u.name, u.cpu.String(), v1.Size(meta.Bytes(u.now.Memory)), limit}, u.cells()...))
	}
	return t
}

func nodeTable(nodes []usageInterval, by func(a, b rates) int) printer.Table {
	t := printer.Table{{"NAME", "CPU", "CPU%", "MEMORY", "MEMORY%", "DISK", "DISK%", "RECEIVED", "SENT", "READ", "WRITTEN", "PIDS"}}
	rows := map[string][]string{}
	var all []rates
	for _, l := range nodes {
		now, u := l.now, ratesBetween(l.now.Node, l.before.Total, l.now.Total, l.now.Time.Sub(l.before.Time))
		all = append(all, u)
		rows[u.name] = append([]string{u.name, u.cpu.String(), percent(int64(u.cpu), 1000*int64(now.Cores)),
			v1.Size(meta.Bytes(u.now.Memory)), percent(u.now.Memory, u.now.MemoryLimit),
			v1.Size(meta.Bytes(now.DiskUsed)), percent(now.DiskUsed, now.DiskSize)}, u.cells()...)
	}
	slices.SortStableFunc(all, func(a, b rates) int { return cmp.Or(by(a, b), strings.Compare(a.name, b.name)) })
	for _, u := range all {
		t = append(t, rows[u.name])
	}
	return t
}

func percent(part, whole int64) string {
	if whole <= 0 {
		return ""
	}
	return fmt.Sprintf("%d%%", 100*part/whole)
}

// usageInterval holds two measurements of a node.
type usageInterval struct{ before, now host.Usage }

// topNodes returns the nodes to ask: one by name, or all that are up.
func topNodes(p *ctl.Program, ctx context.Context, s *client.Store, name string) ([]string, error) {
	if name != "" {
		return []string{""}, nil // all calls are forwarded to it
	}
	all, _, err := s.Only(v1.NodeKind.Name).List(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, o := range all {
		if n := o.(*v1.Node); n.Status.State != v1.NodeDown {
			names = append(names, n.Metadata.Name)
		} else {
			p.Note("node %s is Down and is skipped", n.Metadata.Name)
		}
	}
	if len(names) < 2 {
		return []string{""}, nil // the connected one
	}
	return names, nil
}

// ask asks all nodes at the same time. It reports each that stops answering, and returns an error if none does.
func (x topSelection) ask(p *ctl.Program, ctx context.Context, s *client.Store, nodes []string) (out []host.Usage, err error) {
	var work sync.WaitGroup
	answers, errs := make([]host.Usage, len(nodes)), make([]error, len(nodes))
	for i, name := range nodes {
		work.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, ctl.NodeTimeout)
			defer cancel()
			if name != "" {
				ctx = client.WithNode(ctx, name)
			}
			answers[i], errs[i] = s.Host.Usage(ctx)
		})
	}
	work.Wait()
	for i, name := range nodes {
		if errs[i] == nil {
			out = append(out, answers[i])
			delete(x.silent, name)
			continue
		}
		err = errs[i]
		if isOutage := ctx.Err() == nil && !errors.Is(err, store.ErrForbidden); isOutage && len(nodes) > 1 && !x.silent[name] {
			x.silent[name] = true
			line, _, _ := strings.Cut(err.Error(), "\n")
			p.Note("node %s does not answer: %s", name, line)
		}
	}
	if len(out) == 0 {
		return nil, err
	}
	return out, nil
}

// usageIntervals pairs the measurements of nodes that answered twice.
func usageIntervals(before, now []host.Usage) (out []usageInterval) {
	for _, n := range now {
		if i := slices.IndexFunc(before, func(b host.Usage) bool { return b.Node == n.Node }); i >= 0 {
			out = append(out, usageInterval{before[i], n})
		}
	}
	return out
}
