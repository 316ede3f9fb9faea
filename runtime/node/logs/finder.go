package logs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// This file finds the logs of a task, service, revision, Job or CronJob. Only the nodes know which logs they
// keep, so a manager asks them all.

const (
	// nodeTimeout is how long a node has to answer.
	nodeTimeout = 3 * time.Second
	// maxLogs keeps an answer within the size of a message.
	maxLogs = 5000
)

// Nodes reaches the logs of the nodes.
type Nodes interface {
	// LocalLogs returns all logs of this node.
	LocalLogs(ctx context.Context) ([]host.LogInfo, error)
	// LogsOn calls ListLocal on another node.
	LogsOn(ctx context.Context, node string, q *rpc.LogQuery) (*rpc.ListLogsResponse, error)
	// Logs reads a log by its ID, wherever it is.
	host.Logs
}

// Finder implements server.LogFinder.
type Finder struct {
	Store    store.Store
	Nodes    Nodes
	Self     func() string // the name of this node
	IsWorker func() bool
}

// List returns the logs that the nodes have for a query.
func (f Finder) List(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	snap, err := f.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	sel, err := resolve(snap, q)
	if err != nil {
		return nil, err
	}
	return f.list(ctx, snap, sel), nil
}

// ListLocal returns the logs that this node has for a query that a manager has resolved.
func (f Finder) ListLocal(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	all, err := f.Nodes.LocalLogs(ctx)
	if err != nil {
		return nil, err
	}
	sel := selection{of: q.GetOf().Meta(), template: q.GetRevision()}
	out := &rpc.ListLogsResponse{}
	for _, l := range all {
		if sel.matches(l) {
			out.Logs = append(out.Logs, toTaskLog(l, f.Self()))
		}
	}
	sortAndLimit(out)
	return out, nil
}

func (f Finder) snapshot(ctx context.Context) (*control.Snapshot, error) {
	objects, err := manifest.ListKinds(ctx, f.Store, v1.NodeKind.Name, v1.TaskKind.Name, v1.ServiceKind.Name,
		v1.RevisionKind.Name, v1.JobKind.Name, v1.SetKind.Name)
	return control.NewSnapshot(v1.Kinds, objects, 0), err
}

// list asks all nodes at once, and names those whose logs are missing.
func (f Finder) list(ctx context.Context, snap *control.Snapshot, sel selection) *rpc.ListLogsResponse {
	ctx, cancel := context.WithTimeoutCause(ctx, nodeTimeout, fmt.Errorf("no answer within %v", nodeTimeout))
	defer cancel()
	out := &rpc.ListLogsResponse{}
	var nodes []*v1.Node
	snap.Each(v1.NodeKind.Name, func(o meta.Object) bool {
		if !f.IsWorker() || o.Meta().Name == f.Self() {
			nodes = append(nodes, o.(*v1.Node))
		}
		return true
	})
	if f.IsWorker() {
		out.Gaps = []string{fmt.Sprintf("node %s is a worker and has only its own logs; ask a manager", f.Self())}
	}
	answers := make([]*rpc.ListLogsResponse, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { answers[i] = f.ask(ctx, n, sel) })
	}
	asking.Wait()
	for _, a := range answers {
		out.Logs = append(out.Logs, a.Logs...)
		out.Gaps = append(out.Gaps, a.Gaps...)
	}
	out.Logs = sel.narrow(out.Logs)
	sortAndLimit(out)
	return out
}

// ask returns the logs of one node, or why they are missing.
func (f Finder) ask(ctx context.Context, n *v1.Node, sel selection) *rpc.ListLogsResponse {
	name := n.Metadata.Name
	var out *rpc.ListLogsResponse
	var err error
	switch {
	case name == f.Self():
		out, err = f.ListLocal(ctx, sel.query())
	case n.Status.State == v1.NodeDown:
		return gap("node %s is down; its logs are missing", name)
	default:
		out, err = f.Nodes.LogsOn(ctx, name, sel.query())
	}
	if err != nil {
		reason, _, _ := strings.Cut(err.Error(), "\n")
		return gap("the logs of node %s are missing: %s", name, reason)
	}
	return out
}

func gap(format string, args ...any) *rpc.ListLogsResponse {
	return &rpc.ListLogsResponse{Gaps: []string{fmt.Sprintf(format, args...)}}
}

func toTaskLog(l host.LogInfo, node string) *rpc.TaskLog {
	out := &rpc.TaskLog{
		Id: node + "/" + l.ID, Node: node, Name: l.Name, Workload: rpc.ToKey(l.Workload), Template: l.Template,
		StartedNanos: l.Started.UnixNano(), Failed: l.Failed, Empty: l.Empty,
	}
	if !l.Removed.IsZero() {
		out.RemovedNanos = l.Removed.UnixNano()
	}
	return out
}

func sortAndLimit(r *rpc.ListLogsResponse) {
	slices.SortFunc(r.Logs, func(a, b *rpc.TaskLog) int {
		return cmp.Or(cmp.Compare(a.StartedNanos, b.StartedNanos), strings.Compare(a.Id, b.Id))
	})
	if excess := len(r.Logs) - maxLogs; excess > 0 {
		r.Logs = r.Logs[excess:]
		r.Gaps = append(r.Gaps, fmt.Sprintf("the oldest %d logs are left out; name a revision, job or task", excess))
	}
}

// ReadLogs implements host.Logs for the IDs that List returns, and for the names of tasks.
func (f Finder) ReadLogs(ctx context.Context, id string, o host.LogOptions, emit func(host.LogLine) error) error {
	return f.Nodes.ReadLogs(ctx, id, o, emit)
}
