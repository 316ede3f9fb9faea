package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

const (
	// shownLines is how many lines of a failed revision are shown without being asked for.
	shownLines = 10
	// maxLineLength is in characters.
	maxLineLength = 300
	// maxTried is how many logs are tried if the best ones cannot be read.
	maxTried = 3
)

// LastLines returns the end of the log that best explains a failure of what a query selects.
func (f Finder) LastLines(ctx context.Context, q *rpc.LogQuery) (*rpc.LastLinesResponse, error) {
	found, err := f.List(ctx, q)
	if err != nil {
		return nil, err
	}
	return f.lastLines(ctx, found, shownLines), nil
}

// FailureLines returns at most n last lines of a Task, Service, Job or CronJob, which need not exist any more. A
// number or template hash narrows a service to one revision. A GitSource, Bundle or Set stands for what made its wanted
// revision fail. It returns nil if there are no lines, or their node does not answer within a few seconds.
func (f Finder) FailureLines(ctx context.Context, of meta.Key, revision string, n int) []string {
	snap, err := f.snapshot(ctx)
	if err != nil {
		return nil
	}
	o, _ := snap.Get(of)
	if svc, ok := o.(*v1.Service); ok && revision == "" { // an earlier revision does not explain a present failure
		revision = svc.Status.Image.Template
	}
	sel, ok := workloadFailure(of, revision)
	if !ok {
		sel, ok = failureOf(snap, of)
	}
	if !ok {
		return nil
	}
	if sel, err = resolve(snap, sel.query()); err != nil {
		return nil
	}
	return f.lastLines(ctx, f.list(ctx, snap, sel), n).Lines
}

func (f Finder) lastLines(ctx context.Context, found *rpc.ListLogsResponse, n int) *rpc.LastLinesResponse {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	out := &rpc.LastLinesResponse{Gaps: found.Gaps}
	logs := slices.DeleteFunc(found.Logs, (*rpc.TaskLog).GetEmpty)
	slices.SortFunc(logs, func(a, b *rpc.TaskLog) int {
		return cmp.Or(relevance(b)-relevance(a), cmp.Compare(b.StartedNanos, a.StartedNanos))
	})
	for _, l := range logs[:min(len(logs), maxTried)] {
		lines, err := f.Tail(ctx, l.Id, n)
		if err != nil && !errors.Is(err, host.ErrNotFound) {
			out.Gaps = append(out.Gaps, fmt.Sprintf("the log of %s on node %s cannot be read", l.Name, l.Node))
		}
		if err == nil && len(lines) > 0 {
			out.Log = l
			out.Lines = lines
			break
		}
	}
	return out
}

// relevance ranks a container that has failed above one that has not, and then the main container above the others.
func relevance(l *rpc.TaskLog) (rank int) {
	if l.Failed {
		rank += 2
	}
	if l.Name == v1.TaskOf(l.Name) {
		rank++
	}
	return rank
}

// Tail returns the last n lines of a log, fit to be quoted in a message. id may be the name of a container.
func (f Finder) Tail(ctx context.Context, id string, n int) (lines []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	err = f.Nodes.ReadLogs(ctx, id, host.LogOptions{Tail: n}, func(l host.LogLine) error {
		if l.Stream != host.Notice {
			lines = append(lines, printable(l.Text))
		}
		return nil
	})
	return lines[max(0, len(lines)-n):], err
}

var colours = meta.Pattern(`\x1b\[[0-9;:]*m`)

// printable shortens a line, and makes it valid UTF-8 that cannot control a terminal.
func printable(line string) string {
	var out []rune
	for _, r := range colours().ReplaceAllString(line, "") {
		if len(out) == maxLineLength {
			return string(out) + "..."
		}
		if !unicode.IsGraphic(r) {
			r = ' '
		}
		out = append(out, r)
	}
	return strings.TrimRight(string(out), " ")
}

// workloadFailure selects the logs of an object that has failed, and reports whether its kind has any.
func workloadFailure(of meta.Key, template string) (selection, bool) {
	if of.Kind != v1.ServiceKind.Name {
		template = ""
	}
	return selection{of: of, template: template}, slices.Contains(kindsWithLogs, of.Kind)
}

// failureOf selects the logs of the failed revision that an object is affected by now, if there is one.
func failureOf(snap *control.Snapshot, key meta.Key) (selection, bool) {
	o, _ := snap.Get(key)
	switch o := o.(type) {
	case *v1.Revision:
		return selection{of: serviceKey(o.Spec.Service), template: o.Spec.Hash}, o.Status.Failure != ""
	case *v1.Service:
		if r := o.Status.Rollout; r != nil && (r.Phase == v1.RolledBack || r.Failed) {
			return selection{of: key, template: r.Template}, true
		}
	}
	var failure *v1.SetFailure
	snap.Each(v1.SetKind.Name, func(o meta.Object) bool {
		set := o.(*v1.Set)
		f := set.Status.FailureOf(set.Spec.Wanted)
		if f != nil && (f.Cause == key || set.Metadata.Name == setOf(key)) {
			failure = f
		}
		return failure == nil
	})
	if failure == nil {
		return selection{}, false
	}
	return workloadFailure(failure.Cause, failure.Template)
}

// setOf returns the name of the set that a source applies, or "".
func setOf(source meta.Key) string {
	switch source.Kind {
	case v1.GitSourceKind.Name:
		return v1.GitSetPrefix + source.Name
	case v1.BundleKind.Name:
		return v1.BundleSetPrefix + source.Name
	case v1.SetKind.Name:
		return source.Name
	}
	return ""
}
