package node

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/jobs"
	"warren.io/warren/controllers/reconciler"
	"warren.io/warren/controllers/scheduler"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/logs/finder"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/leader"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/why"
)

// explainer answers warrenctl why.
type explainer struct {
	id         *membership.Self
	member     *membership.Member
	conns      *membership.Connections
	leader     *leader.Leader
	hosts      *hosts.Hosts
	logs       finder.Finder
	apiStore   store.Store
	checkParts func(context.Context) []server.Check
}

func (n *node) newExplainer() explainer {
	return explainer{id: &n.id, member: n.member, conns: n.service.Conns, leader: n.leader, hosts: &n.hosts, apiStore: n.apiStore,
		logs: n.logFinder(), checkParts: n.checkParts}
}

// explain says why an object is as it is: from the store, from what was decided here, and from what the leader's controllers say now.
func (e explainer) explain(ctx context.Context, key meta.Key) ([]string, error) {
	if lines, err := e.askLeader(ctx, key); err == nil && lines != nil {
		return lines, nil
	}
	in := why.Input{Now: time.Now(), Node: e.id.Name, Decisions: e.leader.Trace.All(), LastLogLines: func(task string) []string { return e.lastLogLines(ctx, task) }}
	for _, c := range e.checkParts(ctx) {
		in.AddCheck(c.Name, c.OK, c.Message)
	}
	in.WithoutSecrets = e.id.IsWorker()
	objects, rev, err := e.apiStore.List(store.WithStaleHandler(ctx, func(stale store.Stale) {
		in.Stale = true
		store.ReportStale(ctx, stale)
	}))
	if err != nil {
		if key.Kind == v1.NodeKind.Name && len(in.Problems) > 0 && (key.Name == e.id.Name || e.id.Name == "") {
			return why.Answer{Cause: fmt.Sprintf("node/%s is in trouble: %s", key.Name, in.Problems[0]), More: in.Problems[1:]}.Lines(), nil
		}
		return nil, err
	}
	in.Snapshot = control.NewSnapshot(v1.Kinds, objects, rev)
	in.ImageSource = imageSources{hosts: e.hosts, ctx: ctx, snap: in.Snapshot, pulls: map[string][]host.Pull{}}.of
	if e.id.IsWorker() {
		in.Explanations = map[meta.Key][]string{} // others decide
	} else if in.Explanations, err = e.askControllers(ctx, in.Snapshot, in.Now, key); err != nil {
		return nil, err
	}
	a, known := why.Explain(in, key)
	if !known {
		return nil, fmt.Errorf("%s: %w", key, store.ErrNotFound)
	}
	e.logs.Explain(ctx, in.Snapshot, key, &a)
	return a.Lines(), nil
}

// askLeader asks the leader if that is another manager, and returns nil if it is not.
func (e explainer) askLeader(ctx context.Context, key meta.Key) ([]string, error) {
	own := key == meta.Key{Kind: v1.NodeKind.Name, Name: e.id.Name}        // this node knows best
	if e.leader.IsLeader() || own || server.TargetNode(ctx) == e.id.Name { // or another manager took this one for the leader
		return nil, nil
	}
	for _, m := range e.member.OtherMembers() {
		if m.Leader {
			s, err := e.conns.DialNode(m.Name)
			if err != nil {
				return nil, err
			}
			return s.Why(client.WithNode(ctx, m.Name), key)
		}
	}
	return nil, nil
}

// askControllers runs the controllers that decide about an object, without effect, for their explanations.
func (e explainer) askControllers(ctx context.Context, snap *control.Snapshot, now time.Time, key meta.Key) (map[meta.Key][]string, error) {
	out, err := control.Explain(ctx, scheduler.Controller{}, snap, now, "")
	if err != nil || key.Kind == v1.NodeKind.Name {
		return out, err
	}
	service := key.Name
	if o, ok := snap.Get(key); ok && key.Kind == v1.TaskKind.Name {
		service = o.(*v1.Task).Spec.Service
	}
	add := func(c control.Controller, item string) error {
		more, err := control.Explain(ctx, c, snap, now, item)
		for k, lines := range more {
			out[k] = append(out[k], lines...)
		}
		return err
	}
	if job, ok := v1.JobOfService(service); ok || key.Kind == v1.JobKind.Name {
		return out, add(jobs.Controller{}, job)
	}
	if err := add(reconciler.Controller{}, service); err != nil {
		return nil, err
	}
	return out, add(e.leader.Balancer(), "")
}

// lastLogLines returns the end of a task's log, if there is one.
func (e explainer) lastLogLines(ctx context.Context, task string) []string {
	const lines = 3
	out, _ := e.logs.Tail(ctx, task, lines)
	return out
}
