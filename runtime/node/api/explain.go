package api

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
	"warren.io/warren/controllers/jobs"
	"warren.io/warren/controllers/reconciler"
	"warren.io/warren/controllers/scheduler"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/logs"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// This file collects what warrenctl why needs from a running node.

// Explainer answers warrenctl why.
type Explainer struct {
	Link   *cluster.Link
	Leader *leader.Leader
	Hosts  *hosts.Hosts
	Logs   logs.Finder
	Store  store.Store // as people see it
	Checks func(context.Context) []rpc.Check
	// ImportsRecovered reports whether this node is importing the images of a backup. It may be nil.
	ImportsRecovered func() bool
}

// Explain says why an object is as it is: from the store, from what was decided here, and from what the leader's controllers say now.
func (e Explainer) Explain(ctx context.Context, key meta.Key) ([]string, error) {
	if lines, err := e.askLeader(ctx, key); err == nil && lines != nil {
		return lines, nil
	}
	in := health.Input{Now: time.Now(), Node: e.Link.Name, Decisions: e.Leader.Trace.All(), LastLogLines: func(task string) []string { return e.lastLogLines(ctx, task) }}
	for _, c := range e.Checks(ctx) {
		in.AddCheck(c.Name, c.OK, c.Message)
	}
	in.ImportsRecovered = e.ImportsRecovered != nil && e.ImportsRecovered()
	in.WithoutSecrets = e.Link.IsWorker()
	objects, rev, err := e.Store.List(store.WithStaleHandler(ctx, func(stale store.Stale) {
		in.Stale = true
		store.ReportStale(ctx, stale)
	}))
	if err != nil {
		if key.Kind == v1.NodeKind.Name && len(in.Problems) > 0 && (key.Name == e.Link.Name || e.Link.Name == "") {
			return why.Answer{Cause: fmt.Sprintf("node/%s is in trouble: %s", key.Name, in.Problems[0]), More: in.Problems[1:]}.Lines(), nil
		}
		return nil, err
	}
	in.Snapshot = control.NewSnapshot(v1.Kinds, objects, rev)
	in.ImageSource = imageSources{hosts: e.Hosts, ctx: ctx, snap: in.Snapshot, pulls: map[string][]host.Pull{}}.of
	if e.Link.IsWorker() {
		in.Explanations = map[meta.Key][]string{} // others decide
	} else if in.Explanations, err = e.askControllers(ctx, in.Snapshot, in.Now, key); err != nil {
		return nil, err
	}
	a, known := why.Explain(in, key)
	if !known {
		return nil, fmt.Errorf("%s: %w", key, store.ErrNotFound)
	}
	a.More = append(a.More, explainRefusals(ctx, e.Hosts, &in, key)...)
	e.Logs.Explain(ctx, in.Snapshot, key, &a)
	explainMemory(ctx, e.Hosts, &in, key, &a)
	return a.Lines(), nil
}

// askLeader asks the leader if that is another manager, and returns nil if it is not.
func (e Explainer) askLeader(ctx context.Context, key meta.Key) ([]string, error) {
	own := key == e.Link.NodeKey()                                           // this node knows best
	if e.Leader.IsLeader() || own || server.TargetNode(ctx) == e.Link.Name { // or another manager took this one for the leader
		return nil, nil
	}
	for _, m := range e.Link.Member.OtherMembers() {
		if m.Leader {
			s, err := e.Link.Conns.DialNode(m.Name)
			if err != nil {
				return nil, err
			}
			return s.Why(client.WithNode(ctx, m.Name), key)
		}
	}
	return nil, nil
}

// askControllers runs the controllers that decide about an object, without effect, for their explanations.
func (e Explainer) askControllers(ctx context.Context, snap *control.Snapshot, now time.Time, key meta.Key) (map[meta.Key][]string, error) {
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
	return out, add(e.Leader.Balancer(), "")
}

// lastLogLines returns the end of a task's log, if there is one.
func (e Explainer) lastLogLines(ctx context.Context, task string) []string {
	const lines = 200 // why searches these for known messages, and quotes only the last few
	out, _ := e.Logs.Tail(ctx, task, lines)
	return out
}

// imageSources finds out for warrenctl why where tasks get their images. Only managers know.
type imageSources struct {
	hosts *hosts.Hosts
	ctx   context.Context //nolint:containedctx // of one answer
	snap  *control.Snapshot
	pulls map[string][]host.Pull // by node
}

// of returns where a task gets its image.
func (s imageSources) of(t *v1.Task) (from health.ImageSource, known bool) {
	image := cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest, v1.ImageDigest(t.Spec.Image), t.Spec.Image)
	found, err := s.hosts.WithImage(s.ctx, t.Spec.Node, image)
	if err != nil {
		return from, false
	}
	for _, p := range found.Source(image).Peers {
		o, _ := s.snap.Get(meta.Key{Kind: v1.NodeKind.Name, Name: p.Node})
		n, _ := o.(*v1.Node)
		switch has := n != nil && (v1.HasImage(n, t) || slices.Contains(n.Status.Images, image)); {
		case n == nil || p.Address == "":
		case has && p.Rank == host.PeerLastResort:
			from.Remote = append(from.Remote, p.Node)
		case has:
			from.Nodes = append(from.Nodes, p.Node)
		case p.Rank != host.PeerLastResort:
			from.Fetcher, from.FetcherProgress = p.Node, s.progress(p.Node, t)
		}
	}
	slices.Sort(from.Remote)
	slices.Sort(from.Nodes)
	from.Progress = s.progress(t.Spec.Node, t)
	return from, true
}

// pullsTimeout is how long a node may take to say what it is pulling.
const pullsTimeout = time.Second

var errOnce = errors.New("once is enough")

// progress returns how far a node is with the image of a task, or "".
func (s imageSources) progress(node string, t *v1.Task) string {
	all, asked := s.pulls[node]
	if !asked {
		ctx, cancel := context.WithTimeout(s.ctx, pullsTimeout)
		defer cancel()
		if h, err := s.hosts.OfNode(ctx, node); err == nil {
			_ = h.WatchPulls(ctx, func(now []host.Pull) error { all = now; return errOnce })
		}
		s.pulls[node] = all
	}
	for _, p := range all {
		if slices.Contains(p.Refs, t.Spec.Image) {
			return cmp.Or(p.Progress(), strings.ToLower(string(p.Phase)))
		}
	}
	return ""
}
