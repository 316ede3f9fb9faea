package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/why"
)

// imageSources finds out for warrenctl why where tasks get their images. Only managers know.
type imageSources struct {
	hosts *hosts.Hosts
	ctx   context.Context //nolint:containedctx // of one answer
	snap  *control.Snapshot
	pulls map[string][]host.Pull // by node
}

// of returns where a task gets its image.
func (s imageSources) of(t *v1.Task) (from why.ImageSource, known bool) {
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
