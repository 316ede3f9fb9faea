package hosts

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/node/images/imagepeers"
	"warren.io/warren/runtime/store"
)

// WithImage returns where another node gets an image. Only managers know.
func (h *Hosts) WithImage(ctx context.Context, node, image string) (*rpc.LocateImageResponse, error) {
	if err := h.CheckManager(); err != nil {
		return nil, err
	}
	return imagepeers.Directory{Store: h.Store, Peers: h.ImagePeers, Pulls: &h.pulls, CallsFrom: h.CallsFrom}.Locate(ctx, node, image)
}

// AnnouncePull implements server.Hosts.
func (h *Hosts) AnnouncePull(node, image string) (done func(fetched bool)) {
	return h.pulls.Add(node, image)
}

// DialImages implements server.Hosts.
func (h *Hosts) DialImages(ctx context.Context, node string) (net.Conn, error) {
	if node == "" || node == h.Self() {
		return h.ImagePeers.Accept()
	}
	if err := h.CheckManager(); err != nil {
		return nil, err
	}
	api, err := h.Dial(node)
	if err != nil {
		return nil, err
	}
	return api.DialImages(ctx, "")
}

// CopySource returns from where this manager copies an image, or the zero value if it may ask any node. skip is set if only nodes at other
// sites have the image, and have pulled it from a registry: it has crossed their link already, and is not lost with them.
func (h *Hosts) CopySource(ctx context.Context, w host.ImageCopy) (from host.ImageSource, skip bool, err error) {
	if w.Pinned {
		return from, false, nil
	}
	image := cmp.Or(w.Digest, v1.ImageDigest(w.Image), v1.FullImageName(w.Image))
	found, err := h.WithImage(ctx, h.Self(), image)
	if err != nil {
		return from, false, err
	}
	// The answer is passed on even if it is empty, or the pull could find a node at another site a moment later.
	from = found.Source(image)
	if slices.ContainsFunc(from.Peers, func(p host.ImagePeer) bool { return p.Rank != host.PeerLastResort }) {
		return host.ImageSource{}, false, nil
	}
	for _, p := range from.Peers {
		if p.Address == "" {
			continue // each node has a route in the mesh, too
		}
		node, err := h.dial(p.Node)
		if err != nil {
			return from, false, err
		}
		all, err := node.ListImages(ctx)
		if err != nil {
			return from, false, err
		}
		if pulledFromRegistry(all, image) {
			return from, true, nil
		}
	}
	return from, false, nil
}

// pulledFromRegistry reports whether a node has pulled an image, given by full name or digest, from a registry.
func pulledFromRegistry(all []host.Image, image string) bool {
	return slices.ContainsFunc(all, func(i host.Image) bool {
		return (i.Digest == image || i.Name == image) && i.Source == host.FromRegistry
	})
}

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

// FindImage returns nil if the registry has an image, according to this manager or to a node that can reach it.
func (h *Hosts) FindImage(ctx context.Context, image string, login v1.Values) error {
	machine, err := h.here()
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, resolveTimeout)
		defer cancel()
		err = machine.FindImage(limited, image, login)
	}
	if err == nil {
		return nil
	}
	if digest, _ := h.ResolveElsewhere(ctx, h.Self(), image); digest != "" {
		return nil
	}
	return err
}

// resolvers returns the ready nodes but one. Those that have the tag come first: they are likely to have pulled it.
func (h *Hosts) resolvers(ctx context.Context, except, image string) (names []string, _ error) {
	all, _, err := store.ListOf[*v1.Node](ctx, h.Store, v1.NodeKind.Name)
	if err != nil {
		return nil, err
	}
	for _, n := range all {
		switch {
		case n.Metadata.Name == except || n.Status.State != v1.NodeReady:
		case slices.Contains(n.Status.Images, v1.ImageName(image)):
			names = slices.Insert(names, 0, n.Metadata.Name)
		default:
			names = append(names, n.Metadata.Name)
		}
	}
	return names[:min(len(names), maxResolvers)], nil
}

// FindLayer returns the digest of a blob on this node that has a diff ID.
func (h *Hosts) FindLayer(ctx context.Context, diffID string) (string, error) {
	l, err := h.here()
	if err != nil {
		return "", err
	}
	blob, err := l.FindLayer(ctx, digest.Digest(diffID))
	return blob.Digest.String(), err
}

// ImageRegistry implements server.Hosts.
func (h *Hosts) ImageRegistry() (host.ImageRegistry, error) {
	l, err := h.here()
	if err != nil {
		return nil, err
	}
	return h.Repositories.Registry(l.ImageRegistry()), nil
}

// DeleteImage implements server.Hosts.
func (h *Hosts) DeleteImage(ctx context.Context, repository, reference string) error {
	return h.Repositories.Delete(ctx, repository, reference)
}
