package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/containerd/ociarchive"
	"warren.io/warren/runtime/internal/delay"
)

// Peer is another node that has an image. It answers like a registry.
type Peer struct {
	Address string       // HOST:PORT
	Client  *http.Client // fails when the node is gone, even in the middle of an answer
	Header  http.Header
}

// resolver resolves the name of one image and fetches its content: from other nodes if they have it, and otherwise from its registry. Each registry
// has a timeout, so that people learn what their task waits for.
type resolver struct {
	source  *Source
	outside docker.RegistryHosts
	peers   []docker.RegistryHost // that have the image
	image   string                // by which other nodes know it
}

// Resolve implements remotes.Resolver. A digest says which image is meant, whoever has it; what a tag means now, the registry knows best.
func (r *resolver) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	digest := ociarchive.PinnedDigest(ref, "")
	if digest != "" {
		if name, target, err := r.resolveByPeers(ctx, ref, digest); err == nil {
			return name, target, nil
		}
	}
	name, target, err := r.resolveOutside(ctx, ref)
	if err != nil && digest == "" && ctx.Err() == nil {
		if name, target, notThere := r.resolveByPeers(ctx, ref, ref); notThere == nil {
			return name, target, nil
		}
	}
	return name, target, err
}

func (r *resolver) resolveOutside(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	patience := resolvePatience + time.Duration(len(r.source.config.Mirrors))*3*mirrorPatience
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	name, target, err := docker.NewResolver(docker.ResolverOptions{Hosts: r.outside}).Resolve(limited, ref)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w within %s: %v", ErrNoAnswer, patience, err)
	}
	return name, target, err
}

// resolveByPeers asks other nodes, which then come before the registry for the content, too.
func (r *resolver) resolveByPeers(ctx context.Context, ref, image string) (name string, target ocispec.Descriptor, err error) {
	r.image = image
	found, err := r.findPeers(ctx, ref)
	r.peers = found.hosts
	return found.name, found.target, err
}

// found are nodes that have an image, and what they say that its name refers to.
type found struct {
	hosts  []docker.RegistryHost
	name   string
	target ocispec.Descriptor
}

// findPeers finds nodes that have the image. It asks again while none can be reached: the tunnels of a node that has just joined are not up yet, and
// one that has lost its power is named until the managers notice that.
func (r *resolver) findPeers(ctx context.Context, ref string) (found, error) {
	if r.source.config.Peers == nil {
		return found{}, errdefs.ErrNotFound
	}
	ctx, cancel := context.WithTimeout(ctx, peersPatience)
	defer cancel()
	for {
		f, err := r.askPeers(ctx, ref)
		if err == nil || !errors.As(err, new(*url.Error)) {
			return f, err
		}
		if !delay.Sleep(ctx, peersRetry) {
			return f, err
		}
	}
}

func (r *resolver) askPeers(ctx context.Context, ref string) (f found, err error) {
	var hosts []docker.RegistryHost
	for _, p := range r.source.config.Peers(ctx, r.image) {
		hosts = append(hosts, docker.RegistryHost{Client: p.Client, Scheme: "https", Host: p.Address, Path: "/v2", Header: p.Header,
			Capabilities: docker.HostCapabilityPull | docker.HostCapabilityResolve})
	}
	if len(hosts) == 0 {
		return f, errdefs.ErrNotFound
	}
	f.name, f.target, err = docker.NewResolver(docker.ResolverOptions{Hosts: fixed(hosts)}).Resolve(ctx, ref)
	if err == nil {
		f.hosts = hosts
	}
	return f, err
}

// peersPatience is how long other nodes may take to say what they have. One that is about to fetch the image itself answers when its registry has.
// peersRetry is the wait until they are asked again.
const (
	peersPatience = 10 * time.Second
	peersRetry    = 500 * time.Millisecond
)

func fixed(hosts []docker.RegistryHost) docker.RegistryHosts {
	return func(string) ([]docker.RegistryHost, error) { return hosts, nil }
}

// Fetcher implements remotes.Resolver. Other nodes have a fetcher of their own, since containerd's returns the error of the first server that it asks:
// people need that of the registry.
func (r *resolver) Fetcher(ctx context.Context, ref string) (remotes.Fetcher, error) {
	f := fetcher{source: r.source, ref: ref}
	var err error
	if len(r.peers) > 0 {
		if f.peers, err = peerFetcher(ctx, ref, r.peers); err != nil {
			return nil, err
		}
		f.otherPeers = func(ctx context.Context) (remotes.Fetcher, error) {
			found, err := r.findPeers(ctx, ref)
			if err != nil {
				return nil, err
			}
			return peerFetcher(ctx, ref, found.hosts)
		}
	}
	f.Fetcher, err = docker.NewResolver(docker.ResolverOptions{Hosts: r.outside}).Fetcher(ctx, ref)
	return f, err
}

func peerFetcher(ctx context.Context, ref string, peers []docker.RegistryHost) (remotes.Fetcher, error) {
	return docker.NewResolver(docker.ResolverOptions{Hosts: fixed(peers)}).Fetcher(ctx, ref)
}

// Pusher implements remotes.Resolver. Nodes do not push.
func (r *resolver) Pusher(context.Context, string) (remotes.Pusher, error) {
	return nil, errors.ErrUnsupported
}
