package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// chosenImages returns the images with the names or digests in the arguments, or all.
func chosenImages(words []string, all []host.ClusterImage) ([]host.ClusterImage, error) {
	if !strings.Contains(words[0], "/") {
		words = words[1:]
	}
	if len(words) == 0 {
		return all, nil
	}
	chosen := []host.ClusterImage{}
	for _, w := range words {
		name := strings.TrimPrefix(w, "image/")
		before := len(chosen)
		for _, i := range all {
			if v1.ImageName(i.Name) == v1.ImageName(name) || len(name) >= shortDigest && strings.HasPrefix(i.Digest, name) {
				chosen = append(chosen, i)
			}
		}
		if len(chosen) == before {
			return nil, imageError(name, host.ErrNotFound)
		}
	}
	return chosen, nil
}

// Find asks all nodes for their images, and returns those that the arguments of get name.
func Find(p *ctl.Program, ctx context.Context, s *client.Store, words []string) ([]host.ClusterImage, error) {
	nodes, objects, err := imageNodes(ctx, s)
	if err != nil {
		return nil, err
	}
	askNodes(ctx, s, nodes)
	if err := noteSilent(p, nodes); err != nil {
		return nil, err
	}
	return chosenImages(words, host.MergeImages(nodes, objects))
}

// imageNodes returns the nodes to ask for images, and the services and tasks that may need some. If nobody can say which nodes there are, it returns the
// connected one.
func imageNodes(ctx context.Context, s *client.Store) (nodes []host.NodeImages, objects []meta.Object, err error) {
	all, _, err := s.Only(v1.NodeKind.Name, v1.ServiceKind.Name, v1.TaskKind.Name, v1.JobKind.Name, v1.CronJobKind.Name).
		List(ctx)
	if err != nil && !errors.Is(err, store.ErrUnavailable) {
		return nil, nil, err
	}
	nodes = host.ImageNodes(all)
	if len(nodes) == 0 {
		here, err := s.Info(ctx)
		if err != nil {
			return nil, nil, err
		}
		nodes = []host.NodeImages{{Node: here.Node}}
	}
	return nodes, all, nil
}

// askNodes fills in the images and pulls of the nodes.
func askNodes(ctx context.Context, s *client.Store, nodes []host.NodeImages) {
	host.QueryImages(ctx, nodes, func(ctx context.Context, node string) (context.Context, host.API, error) {
		if node != "" {
			ctx = client.WithNode(ctx, node)
		}
		return ctx, s.Host, nil
	})
}

// noteSilent names the nodes that have not answered. It returns an error if none has.
func noteSilent(p *ctl.Program, nodes []host.NodeImages) error {
	var silent []string
	var err error
	for _, n := range nodes {
		if n.Err != nil {
			silent = append(silent, n.Node)
		}
		if n.Err != nil && !errors.Is(n.Err, host.ErrNodeDown) {
			err = n.Err
		}
	}
	switch {
	case len(silent) == 0:
		return nil
	case len(silent) == len(nodes) && err != nil:
		return err
	}
	cause := ""
	if err != nil {
		cause, _, _ = strings.Cut(": "+err.Error(), "\n")
	}
	p.Note("no answer from %s, whose images are shown as last reported%s", shortList(silent, false), cause)
	return nil
}

// TableHead is the head for TableRows.
var TableHead = slices.Concat(imageHead, []string{"SOURCE", "NODES", "SERVICES"})

// TableRows returns a row of get images for each entry.
func TableRows(p *ctl.Program, items []host.ClusterImage, wide bool) (t printer.Table) {
	for _, i := range items {
		t = append(t, slices.Concat(imageRows(p, []host.ImageItem{i.ImageItem}, wide)[0], []string{sourceCell(i), nodesCell(i.Nodes, wide), shortList(i.Services, wide)}))
	}
	return t
}

// sourceCell says how an image came into the cluster, and through which node if it is on several now: Import via a.
func sourceCell(c host.ClusterImage) string {
	var via []string
	for _, n := range c.Nodes {
		if n.Source == c.Source {
			via = append(via, n.Name)
		}
	}
	if len(c.Nodes) == 1 || len(via) != 1 || c.Source == "" || c.Source == host.FromNode {
		return c.Source
	}
	return c.Source + " via " + via[0]
}

// nodesCell names nodes that have an image, then those that are pulling it with how far they are, then those with a problem: m, a, b 42%.
func nodesCell(nodes []host.ImageOnNode, wide bool) string {
	var complete, pulling, other []string
	for _, n := range nodes {
		switch {
		case n.Complete():
			complete = append(complete, n.Name)
		case n.Pull == nil:
			other = append(other, n.Name+" "+strings.ToLower(n.Status))
		case n.Pull.Total == 0 || n.Pull.Done == n.Pull.Total:
			pulling = append(pulling, n.Name+" "+strings.ToLower(string(n.Pull.Phase)))
		default:
			pulling = append(pulling, fmt.Sprintf("%s %d%%", n.Name, 100*n.Pull.Done/n.Pull.Total))
		}
	}
	var parts []string
	for _, group := range []struct {
		all  []string
		many string
	}{{complete, ""}, {pulling, "pulling"}, {other, "not complete"}} {
		switch {
		case len(group.all) == 0:
		case group.many == "" || wide || len(group.all) <= mostNamed:
			parts = append(parts, shortList(group.all, wide))
		default:
			parts = append(parts, fmt.Sprintf("%d %s", len(group.all), group.many))
		}
	}
	return strings.Join(parts, ", ")
}

// mostNamed is how many names a cell of a table has, unless the output is wide.
const mostNamed = 3

// shortList names all, or some and the number of the others.
func shortList(names []string, all bool) string {
	if all || len(names) <= mostNamed {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:mostNamed-1], ", "), len(names)-mostNamed+1)
}
