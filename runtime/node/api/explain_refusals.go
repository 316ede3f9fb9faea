package api

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/fence/reach"
	"warren.io/warren/runtime/policy/health"
)

const (
	// refusalsTimeout is how long the nodes may take to say what they have refused.
	refusalsTimeout = 3 * time.Second
	maxAskedTasks   = 20
	maxDestinations = 20
)

// explainRefusals lists the destinations that the tasks of an object were refused, and that no rule allows by now.
func explainRefusals(ctx context.Context, recorder fence.Recorder, in *health.Input, key meta.Key) (lines []string) {
	o, ok := in.Snapshot.Get(key)
	if !ok {
		return nil
	}
	view := reach.NewView(in.Snapshot)
	source, ok := view.Source(o)
	if !ok || source.Fence.IsZero() {
		return nil
	}
	refusals, remarks := collectRefusals(ctx, recorder, in, source.Namespaces)
	listed := 0
	for i, r := range refusals {
		a := view.Ask(source, reach.Destination{Target: r.Target})
		if a.Remedy == "" {
			continue
		}
		if listed++; listed > maxDestinations {
			lines = append(lines, fmt.Sprintf("and up to %d more destinations, with fewer packets", len(refusals)-i))
			break
		}
		lines = append(lines, describeRefusal(r, a, in.Now), "  to allow it, "+a.Remedy)
		if len(r.OtherNames) > 0 && a.Cause != fence.Closed {
			lines = append(lines, "  it has also found that address as "+strings.Join(r.OtherNames, ", ")+"; allow each name that the program uses")
		}
	}
	return append(lines, remarks...)
}

// collectRefusals asks the nodes at the same time. The remarks say whose refusals are missing.
func collectRefusals(ctx context.Context, recorder fence.Recorder, in *health.Input, tasks []*v1.Task) ([]fence.Refusal, []string) {
	var remarks []string
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool { return t.Status.Address == "" || t.Spec.HostNetwork })
	if len(tasks) > maxAskedTasks {
		remarks = []string{fmt.Sprintf("refused destinations are those of %d of its %d tasks; for the others, ask why task/NAME", maxAskedTasks, len(tasks))}
		tasks = tasks[:maxAskedTasks]
	}
	ctx, cancel := context.WithTimeout(ctx, refusalsTimeout)
	defer cancel()
	var work sync.WaitGroup
	answers, obstacles := make([][]fence.Refusal, len(tasks)), make([]string, len(tasks))
	for i, t := range tasks {
		if node := in.NodeOf(t); node == nil || node.Status.State == v1.NodeDown {
			obstacles[i] = "is down"
			continue
		}
		work.Go(func() {
			var err error
			if answers[i], err = recorder.Refusals(ctx, t.Metadata.Name); err != nil {
				line, _, _ := strings.Cut(err.Error(), "\n")
				obstacles[i] = "did not tell: " + line
			}
		})
	}
	work.Wait()
	for i, obstacle := range obstacles {
		remark := fmt.Sprintf("what node %s has refused is not known, since it %s", tasks[i].Spec.Node, obstacle)
		if obstacle != "" && !slices.Contains(remarks, remark) {
			remarks = append(remarks, remark)
		}
	}
	return sumRefusals(slices.Concat(answers...)), remarks
}

// sumRefusals adds up those of the same target, and sorts the sums by their packets.
func sumRefusals(all []fence.Refusal) (sums []fence.Refusal) {
	index := map[fence.Target]int{}
	for _, r := range all {
		if i, seen := index[r.Target]; seen {
			sums[i].Packets, sums[i].Age = sums[i].Packets+r.Packets, min(sums[i].Age, r.Age)
			sums[i].OtherNames = slices.Compact(slices.Sorted(slices.Values(slices.Concat(sums[i].OtherNames, r.OtherNames))))
		} else {
			index[r.Target], sums = len(sums), append(sums, r)
		}
	}
	slices.SortStableFunc(sums, func(a, b fence.Refusal) int { return cmp.Compare(b.Packets, a.Packets) })
	return sums
}

func describeRefusal(r fence.Refusal, a reach.Answer, now time.Time) string {
	to := cmp.Or(r.Name, r.Address.String())
	if ports := r.Destination().Ports; len(ports) > 0 {
		to = net.JoinHostPort(to, string(ports[0]))
	} else {
		to += " by protocol " + string(r.Protocol)
	}
	if r.Name != "" && r.Address.IsValid() {
		to += " at " + r.Address.String()
	}
	verb, packets, closed := "refused", fmt.Sprintf("%d packets, the last", r.Packets), ""
	if a.Allowed {
		verb = "would refuse"
	}
	if r.Packets == 1 {
		packets = "1 packet,"
	}
	if a.Cause == fence.Closed {
		closed = "; " + a.Reason
	}
	return fmt.Sprintf("%s %s: %s %s ago%s", verb, to, packets, v1.Age(now.Add(-r.Age), now), closed)
}
