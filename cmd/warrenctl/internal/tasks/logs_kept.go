package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
)

// lookUp adds the logs that the nodes have of an object, including those of removed tasks, and reports whether there
// are any. A key without a kind stands for any kind.
func (l *logs) lookUp(ctx context.Context, key meta.Key) (bool, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*SilenceTimeout, ctl.NoAnswerFrom(l.s.Target()))
	defer cancel()
	answer, err := l.s.Host.ListLogs(ctx, &rpc.LogQuery{Of: rpc.ToKey(key), Revision: l.revision})
	if err != nil {
		return false, err
	}
	for _, gap := range answer.Gaps {
		if !l.reported[gap] {
			l.reported[gap] = true
			l.p.Note("%s", gap)
		}
	}
	everyContainer := l.listOnly && l.container == ""
	found := slices.DeleteFunc(answer.Logs, func(x *rpc.TaskLog) bool {
		return !everyContainer && x.Name != v1.ContainerName(v1.TaskOf(x.Name), l.container)
	})
	for _, x := range found {
		ownName := v1.TaskOf(x.Name) == key.Name
		ownJob := x.Workload.Meta() == meta.Key{Kind: v1.JobKind.Name, Name: key.Name}
		if !ownName && !ownJob { // a service or CronJob, whose lines look the same however many tasks it had
			l.several = true
		}
	}
	l.listed = append(l.listed, found...)
	slices.SortFunc(l.listed, func(a, b *rpc.TaskLog) int {
		return cmp.Or(cmp.Compare(a.StartedNanos, b.StartedNanos), cmp.Compare(a.Id, b.Id))
	})
	l.listed = slices.CompactFunc(l.listed, func(a, b *rpc.TaskLog) bool { return a.Id == b.Id })
	return len(found) > 0, nil
}

// addHistory adds all logs of an object that exists, or of a revision.
func (l *logs) addHistory(ctx context.Context, key meta.Key) error {
	found, err := l.lookUp(ctx, key)
	switch {
	case errors.Is(err, rpc.ErrInvalid):
		return ctl.Usagef("%v", err)
	case err != nil || found:
		return err
	}
	what := ctl.RefName(key.Kind, key.Name)
	if l.revision != "" {
		what = fmt.Sprintf("revision %s of %s", l.revision, what)
	}
	l.p.Note("no logs of %s were found; its tasks wrote nothing, or the nodes no longer keep their logs", what)
	return nil
}

// addRemoved adds the logs of an object that does not exist. It returns notFound if there are none.
func (l *logs) addRemoved(ctx context.Context, key meta.Key, notFound error) error {
	found, err := l.lookUp(ctx, key)
	switch {
	case found:
		return nil
	case err == nil, errors.Is(err, rpc.ErrInvalid) && l.revision == "":
		return notFound
	}
	return err
}

// addExpiredJobs adds the kept logs of the named jobs that have no tasks any more.
func (l *logs) addExpiredJobs(ctx context.Context, all []meta.Object) error {
	hasTasks := map[string]bool{}
	for _, o := range all {
		if t, ok := o.(*v1.Task); ok {
			hasTasks[t.Spec.Job] = true
		}
	}
	for _, o := range all {
		j, ok := o.(*v1.Job)
		if !ok || !l.jobs[j.Metadata.Name] || hasTasks[j.Metadata.Name] {
			continue
		}
		if j.Status.Count == 0 { // any log is that of an earlier job with this name
			continue
		}
		if err := l.addRemoved(ctx, j.Key(), nil); err != nil {
			return err
		}
	}
	return nil
}

// readAhead is how many listed logs are read before their lines are due. A CronJob may have thousands.
const readAhead = 16

// printList prints a row for each log instead of its lines.
func (l *logs) printList() {
	if len(l.listed) == 0 {
		return
	}
	ago := func(nanos int64) string {
		if nanos == 0 {
			return "-"
		}
		return v1.Age(time.Unix(0, nanos), l.p.Now()) + " ago"
	}
	rows := printer.Table{{"TASK", "CONTAINER", "NODE", "TEMPLATE", "STARTED", "REMOVED", "FAILED"}}
	for _, x := range l.listed {
		task, container, _ := strings.Cut(x.Name, "_")
		rows = append(rows, []string{task, cmp.Or(container, "-"), x.Node, cmp.Or(x.Template, "-"),
			ago(x.StartedNanos), ago(x.RemovedNanos), ctl.YesNo(x.Failed)})
	}
	rows.Print(l.p.Out)
}
