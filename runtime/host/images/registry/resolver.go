package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// resolver resolves the name of one image and fetches its content: from other nodes if they have it, and otherwise from its registry. Each registry
// has a timeout, so that people learn what their task waits for.
type resolver struct {
	source     *Source
	outside    docker.RegistryHosts
	authorizer *authorizer           // for the registry itself
	peers      []docker.RegistryHost // that have the image
	image      string                // by which other nodes know it
	ranks      []host.PeerRank       // of the nodes that were asked last

	// peersAreRemote says that the peers are beyond the link of this node's site, like the registry.
	peersAreRemote bool
	deltas         *deltaFinder // for the image that was resolved
	servedBy       int          // the server of outside that has resolved it, from 1; 0 if none has
	mirror         string       // that server as people know it, unless it is the registry itself
	forMirrors     *authorizer

	mu          sync.Mutex
	unreachable map[string]bool // nodes that were named and took no connection, as people know them
}

// Resolve implements remotes.Resolver. A digest says which image is meant, whoever has it; what a tag means now, the registry knows best.
func (r *resolver) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	name, target, err := r.resolve(ctx, ref)
	if err == nil {
		r.deltas = &deltaFinder{resolver: r, image: target.Digest}
	}
	return name, target, err
}

func (r *resolver) resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	digest, later := ociarchive.PinnedDigest(ref, ""), allRanks
	if digest != "" {
		name, target, err := r.resolveByPeers(ctx, ref, digest, beforeRegistry)
		if err == nil {
			return name, target, nil
		}
		later = afterRegistry
	}
	name, target, err := r.resolveOutside(ctx, ref)
	if err == nil || ctx.Err() != nil {
		return name, target, err
	}
	if name, target, notThere := r.resolveByPeers(ctx, ref, cmp.Or(digest, ref), later); notThere == nil {
		return name, target, nil
	}
	if len(r.unreachable) > 0 {
		err = BlockedError{fmt.Errorf("%w; the registry was tried instead: %w", r.unreachableError(), err)}
	}
	return name, target, err
}

func (r *resolver) resolveOutside(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	patience := resolvePatience + time.Duration(len(r.source.clients.Load().mirrors))*3*mirrorPatience
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var heard answers
	name, target, err := docker.NewResolver(docker.ResolverOptions{Hosts: heard.record(r.outside)}).Resolve(limited, ref)
	switch {
	case err == nil:
		r.servedBy = 1 + slices.IndexFunc(heard, func(a *lastAnswer) bool { return a.status == http.StatusOK })
		// A registry without TLS is set up as its own mirror.
		if r.servedBy > 0 && heard[r.servedBy-1].base != heard[len(heard)-1].base {
			r.mirror = heard[r.servedBy-1].server
		}
	case ctx.Err() != nil:
	case heard.differ():
		err = heard.explain(err)
	case limited.Err() != nil:
		err = fmt.Errorf("%w within %s: %v", ErrNoAnswer, patience, err)
	}
	if err != nil && ctx.Err() == nil {
		err = r.authorizer.explain(err)
	}
	return name, target, err
}

// resolveBeside resolves another name in the repository of an image that has been resolved. It asks only the
// server that had the image: at a site with a mirror, the registry itself may be out of reach.
func (r *resolver) resolveBeside(ctx context.Context, ref string) (ocispec.Descriptor, error) {
	ctx, cancel := context.WithTimeout(ctx, resolvePatience)
	defer cancel()
	hosts := func(name string) ([]docker.RegistryHost, error) {
		all, err := r.outside(name)
		if r.servedBy > 0 && r.servedBy <= len(all) {
			all = all[r.servedBy-1 : r.servedBy]
		}
		return all, err
	}
	_, target, err := docker.NewResolver(docker.ResolverOptions{Hosts: hosts}).Resolve(ctx, ref)
	return target, err
}

func fixed(hosts []docker.RegistryHost) docker.RegistryHosts {
	return func(string) ([]docker.RegistryHost, error) { return hosts, nil }
}

// Fetcher implements remotes.Resolver. Other nodes have a fetcher of their own, since containerd's returns the error of the first server that it asks:
// people need that of the registry.
func (r *resolver) Fetcher(ctx context.Context, ref string) (remotes.Fetcher, error) {
	f := fetcher{source: r.source, ref: ref, deltas: r.deltas, peersAreNear: !r.peersAreRemote}
	var err error
	if len(r.peers) > 0 {
		if f.peers, err = peerFetcher(ctx, ref, r.peers); err != nil {
			return nil, err
		}
		f.otherPeers = func(ctx context.Context) (remotes.Fetcher, error) {
			found, err := r.findPeers(ctx, ref, r.ranks)
			if err != nil {
				return nil, err
			}
			return peerFetcher(ctx, ref, found.hosts)
		}
	}
	f.Fetcher, err = fetcherFrom(ctx, ref, r.outside)
	return f, err
}

func peerFetcher(ctx context.Context, ref string, peers []docker.RegistryHost) (remotes.Fetcher, error) {
	return fetcherFrom(ctx, ref, fixed(peers))
}

// fetcherFrom returns a fetcher that asks only some servers. It ignores the urls of a descriptor, with which the author
// of an image could make this machine call any address.
func fetcherFrom(ctx context.Context, ref string, servers docker.RegistryHosts) (remotes.Fetcher, error) {
	f, err := docker.NewResolver(docker.ResolverOptions{Hosts: servers}).Fetcher(ctx, ref)
	return remotes.FetcherFunc(func(ctx context.Context, d ocispec.Descriptor) (io.ReadCloser, error) {
		d.URLs = nil
		return f.Fetch(ctx, d)
	}), err
}

// Pusher implements remotes.Resolver. Nodes do not push.
func (r *resolver) Pusher(context.Context, string) (remotes.Pusher, error) {
	return nil, errors.ErrUnsupported
}
