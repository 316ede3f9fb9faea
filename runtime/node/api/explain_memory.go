package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/usage"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

// historyTimeout is short, since an answer is complete without the history.
const historyTimeout = 500 * time.Millisecond

// explainMemory adds whether a task, or the tasks of a service or job, leak or have too low a limit, if their history tells.
func explainMemory(ctx context.Context, from usage.Source, in *health.Input, key meta.Key, a *why.Answer) {
	tasks := memorySuspects(in, key)
	if len(tasks) == 0 {
		return
	}
	var nodes []string
	for _, t := range tasks {
		nodes = append(nodes, t.Spec.Node)
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	of := v1.WorkloadOf(tasks[0])
	runs := map[string][]*rpc.HistoryRun{} // by the name of the sidecar or init container, or ""
	for _, answer := range usage.Ask(ctx, from, slices.Compact(slices.Sorted(slices.Values(nodes))), &rpc.HistoryRequest{Of: rpc.ToKey(of), Runs: true}) {
		for _, s := range answer.GetSeries() {
			for _, r := range s.GetRuns() {
				task, container, _ := strings.Cut(r.GetContainer(), "_")
				if slices.ContainsFunc(tasks, func(t *v1.Task) bool { return t.Metadata.Name == task && t.Metadata.Owner.UID == s.GetUid() }) {
					runs[container] = append(runs[container], r)
				}
			}
		}
	}
	for _, container := range meta.SortedKeys(runs) {
		addTrend(a, of, container, usage.Judge(runs[container]))
	}
}

// memorySuspects returns the tasks of an object that have a memory limit or have been ended, and whose node may answer.
func memorySuspects(in *health.Input, key meta.Key) (tasks []*v1.Task) {
	switch o := in.Object(key).(type) {
	case *v1.Task:
		tasks = []*v1.Task{o}
	case *v1.Service:
		tasks = in.Tasks(v1.ByService, key.Name)
	case *v1.Job:
		tasks = in.Tasks(v1.ByService, v1.JobService(key.Name))
	}
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool {
		n := in.NodeOf(t)
		isSuspect := t.Spec.Resources.Limits.Memory > 0 || t.Status.ExitReason != "" || len(t.Spec.ContainerNames()) > 0
		return !isSuspect || n == nil || n.Status.State != v1.NodeReady
	})
	slices.SortStableFunc(tasks, func(a, b *v1.Task) int { return b.Status.Restarts - a.Status.Restarts })
	return tasks[:min(len(tasks), maxAskedTasks)]
}

func addTrend(a *why.Answer, of meta.Key, container string, t usage.Trend) {
	if t.Words == "" {
		return
	}
	subject := strings.ToLower(of.String())
	command := "warrenctl top " + subject + " --since 24h   # shows its memory"
	if container != "" {
		t.Words = "container " + container + ": " + t.Words
	} else if t.LowLimit > 0 && of.Kind == v1.ServiceKind.Name { // a job cannot be changed
		command = fmt.Sprintf(`warrenctl patch %s -p '{"spec": {"resources": {"limits": {"memory": "%s"}}}}'`, subject, meta.Bytes(2*t.LowLimit))
	}
	a.More = slices.Insert(a.More, 0, t.Words)
	if !slices.Contains(a.Try, command) {
		a.Try = append(a.Try, command)
	}
}
