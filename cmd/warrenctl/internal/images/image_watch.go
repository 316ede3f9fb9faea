package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// imageWatch prints the images of all nodes, and then a line for each percent of progress and for each image that has arrived.
type imageWatch struct {
	p         *ctl.Program
	s         *client.Store
	noHeaders bool
	nodes     []host.NodeImages
	objects   []meta.Object // that may need images

	said   map[string]string // the state of each image when it was last printed
	known  map[string]bool   // names of pulls
	widths []int
}

// nodePulls is what a node is pulling, or why it does not say so any more.
type nodePulls struct {
	node  int
	pulls []host.Pull
	err   error
}

// Watch prints the images of all nodes, and then their changes until ctx ends.
func Watch(p *ctl.Program, ctx context.Context, s *client.Store, noHeaders bool) error {
	nodes, objects, err := imageNodes(ctx, s)
	if err != nil {
		return err
	}
	w := &imageWatch{p: p, s: s, noHeaders: noHeaders, nodes: nodes, objects: objects}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	askNodes(ctx, w.s, w.nodes)
	if err := noteSilent(w.p, w.nodes); err != nil {
		return err
	}
	w.said, w.known = map[string]string{}, map[string]bool{}
	w.print()
	changes := make(chan nodePulls)
	for i := range w.nodes {
		go w.follow(ctx, i, changes)
	}
	for {
		select {
		case c := <-changes:
			if err := w.update(ctx, c); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// follow sends what a node is pulling until ctx ends. It waits for nodes that do not answer.
func (w *imageWatch) follow(ctx context.Context, i int, changes chan<- nodePulls) {
	send := func(c nodePulls) error {
		select {
		case changes <- c:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for ctx.Err() == nil {
		err := w.s.Host.WatchPulls(w.on(ctx, i), func(all []host.Pull) error { return send(nodePulls{node: i, pulls: all}) })
		if ctx.Err() != nil || send(nodePulls{node: i, err: err}) != nil || ctl.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// on returns a context for calls to a node.
func (w *imageWatch) on(ctx context.Context, i int) context.Context {
	if len(w.nodes) == 1 {
		return ctx
	}
	return client.WithNode(ctx, w.nodes[i].Node)
}

// update prints what has changed.
func (w *imageWatch) update(ctx context.Context, c nodePulls) error {
	n := &w.nodes[c.node]
	isRefused := relay.IsRevoked(c.err) || errors.Is(c.err, store.ErrForbidden)
	if isRefused || c.err != nil && !errors.Is(c.err, store.ErrUnavailable) && len(w.nodes) == 1 {
		return c.err
	}
	if c.err != nil {
		if n.Err == nil {
			w.p.Note("%s: %v; waiting for it", n.Node, c.err)
		}
		n.Err = c.err
		return nil
	}
	ended := slices.ContainsFunc(n.Pulls, func(u host.Pull) bool {
		return !slices.ContainsFunc(c.pulls, func(now host.Pull) bool { return now.Name == u.Name })
	})
	if ended || n.Err != nil {
		ctx, cancel := context.WithTimeout(w.on(ctx, c.node), ctl.NodeTimeout)
		defer cancel()
		if images, err := w.s.Host.ListImages(ctx); err == nil {
			n.Images = images
		}
	}
	for _, u := range c.pulls {
		if !w.known[u.Name] { // by a new service, perhaps
			w.known[u.Name] = true
			if all, _, err := w.s.Only(v1.ServiceKind.Name, v1.TaskKind.Name).List(ctx); err == nil {
				w.objects = all
			}
		}
	}
	n.Pulls, n.Err = c.pulls, nil
	w.print()
	return nil
}

// print prints each image whose state has changed since it was last printed.
func (w *imageWatch) print() {
	first := len(w.widths) == 0
	var changed []host.ClusterImage
	for _, i := range host.MergeImages(w.nodes, w.objects) {
		key, state := i.Name+" "+i.Digest, i.Status+" "+nodesCell(i.Nodes, false)
		if i.Pull != nil {
			state = fmt.Sprint(i.Pull.Phase, 100*i.Pull.Done/max(i.Pull.Total, 1)) + state
		}
		if w.said[key] != state {
			w.said[key] = state
			changed = append(changed, i)
		}
	}
	t := TableRows(w.p, changed, false)
	if first && !w.noHeaders {
		t = append(printer.Table{TableHead}, t...)
	}
	if len(t) > 0 {
		w.widths = maxWidths(w.widths, t.Widths())
		t.PrintAligned(w.p.Out, w.widths)
	}
}
