package hosts

import (
	"context"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

const (
	// maxResolvers limits the requests that one tag causes at a registry.
	maxResolvers   = 16
	resolveTimeout = 10 * time.Second
)

// ResolveElsewhere returns what a tag means according to the first node that gets an answer from the registry, or "" if none does. It is for
// a node that has no way to the registry, or no login. Only managers reach the others.
func (h *Hosts) ResolveElsewhere(ctx context.Context, node, image string) (string, error) {
	if err := h.CheckManager(); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	others, err := h.resolvers(ctx, node, image)
	if err != nil {
		return "", err
	}
	answers := make(chan string, len(others))
	for _, name := range others {
		go func() {
			digest := ""
			if machine, err := h.ofNode(ctx, name); err == nil {
				digest, _ = machine.ResolveImage(ctx, image) // the node that asks reports its own error
			}
			answers <- digest
		}()
	}
	for range others {
		if digest := <-answers; digest != "" {
			return digest, nil
		}
	}
	return "", nil
}

// resolvers returns the ready nodes but one. Those that have the tag come first: they are likely to have pulled it.
func (h *Hosts) resolvers(ctx context.Context, except, image string) (names []string, _ error) {
	all, _, err := store.ListRaw(ctx, h.Store, v1.NodeKind.Name)
	if err != nil {
		return nil, err
	}
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return nil, err
		}
		switch n := o.(*v1.Node); {
		case n.Metadata.Name == except || n.Status.State != v1.NodeReady:
		case slices.Contains(n.Status.Images, v1.ImageName(image)):
			names = slices.Insert(names, 0, n.Metadata.Name)
		default:
			names = append(names, n.Metadata.Name)
		}
	}
	return names[:min(len(names), maxResolvers)], nil
}
