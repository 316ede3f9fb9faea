package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/internal/delay"
)

// Peer is another node that has an image. It answers like a registry.
type Peer struct {
	host.ImagePeer              // the Address is a HOST:PORT for Client
	Client         *http.Client // fails when the node is gone, even in the middle of an answer
	Header         http.Header
}

// ErrPeerUnreachable means that another node takes no connection in the mesh.
var ErrPeerUnreachable = errors.New("no connection inside the mesh")

// BlockedError says that an image was not found because nodes that have it cannot be reached. It names them.
type BlockedError struct{ Err error }

// Error implements error.
func (e BlockedError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e BlockedError) Unwrap() error { return e.Err }

// The ranks of peers, in the order in which they are asked.
var (
	beforeRegistry = []host.PeerRank{host.PeerPreferred, host.PeerOrdinary}
	afterRegistry  = []host.PeerRank{host.PeerLastResort}
	allRanks       = slices.Concat(beforeRegistry, afterRegistry)
)

// peersPatience is how long a node may take to say what it has, and how long those of one rank are asked again. One that is about to fetch the
// image itself answers when its source has. peersRetry is the wait until they are asked again.
const (
	peersPatience = 10 * time.Second
	peersRetry    = 500 * time.Millisecond
)

// resolveByPeers asks other nodes, which then come before the registry for the content, too.
func (r *resolver) resolveByPeers(ctx context.Context, ref, image string, ranks []host.PeerRank) (name string, target ocispec.Descriptor, err error) {
	r.image, r.ranks = image, ranks
	found, err := r.findPeers(ctx, ref, ranks)
	r.peers, r.peersAreRemote = found.hosts, found.isRemote
	return found.name, found.target, err
}

// found are nodes that have an image, and what they say that its name refers to.
type found struct {
	hosts    []docker.RegistryHost
	name     string
	target   ocispec.Descriptor
	isRemote bool
}

// findPeers finds nodes that have the image, in the first of some ranks in which one answers.
func (r *resolver) findPeers(ctx context.Context, ref string, ranks []host.PeerRank) (f found, err error) {
	if err = errdefs.ErrNotFound; r.source.config.Peers == nil {
		return f, err
	}
	peers := r.locate(ctx)
	for _, rank := range ranks {
		if !slices.ContainsFunc(peers, func(p Peer) bool { return p.Rank == rank }) {
			continue
		}
		if f, err = r.awaitPeers(ctx, ref, rank, &peers); err == nil {
			break
		}
	}
	return f, err
}

func (r *resolver) locate(ctx context.Context) []Peer {
	ctx, cancel := context.WithTimeout(ctx, peersPatience)
	defer cancel()
	return r.source.config.Peers(ctx, r.image)
}

// awaitPeers asks the nodes of a rank, and updates peers, while none can be reached: the tunnels of a node that has just joined are not up yet,
// and one that has lost its power is named until the managers notice that. A preferred node may not have heard of its own task yet.
func (r *resolver) awaitPeers(ctx context.Context, ref string, rank host.PeerRank, peers *[]Peer) (found, error) {
	limited, cancel := context.WithTimeout(ctx, peersPatience)
	defer cancel()
	for {
		f, err := r.askPeers(ctx, ref, rank, *peers)
		expected := rank == host.PeerPreferred && ociarchive.PinnedDigest(ref, "") != "" && !errors.Is(err, errNoneOfRank)
		if err == nil || !expected && !errors.As(err, new(*url.Error)) || !delay.Sleep(limited, peersRetry) {
			return f, err
		}
		*peers = r.locate(ctx)
	}
}

var errNoneOfRank = fmt.Errorf("no such node is left: %w", errdefs.ErrNotFound)

// askPeers asks the nodes of a rank in turn. Those before the one that answers are left out of the result, since each request would wait for them.
// Ordinary nodes stay in it, for what a preferred one lacks.
func (r *resolver) askPeers(ctx context.Context, ref string, rank host.PeerRank, peers []Peer) (f found, _ error) {
	var first, unanswered error
	for i, p := range peers {
		if p.Rank != rank {
			continue
		}
		var err error
		limited, cancel := context.WithTimeout(ctx, peersPatience) // for each: the only route that works may be the last one
		f.name, f.target, err = docker.NewResolver(docker.ResolverOptions{Hosts: fixed([]docker.RegistryHost{p.host()})}).Resolve(limited, ref)
		cancel()
		if err == nil {
			for _, next := range peers[i:] {
				if next.Rank == rank || next.Rank == host.PeerOrdinary {
					f.hosts = append(f.hosts, next.host())
				}
			}
			f.isRemote = p.Remote
			return f, nil
		}
		if first = cmp.Or(first, err); errors.As(err, new(*url.Error)) {
			unanswered = cmp.Or(unanswered, err)
		}
		r.noteFailure(p, err)
	}
	return f, cmp.Or(unanswered, first, errNoneOfRank)
}

func (p Peer) host() docker.RegistryHost {
	client := *p.Client
	client.Transport = withMeter(cmp.Or(client.Transport, http.DefaultTransport)) // the node may be at another site
	return docker.RegistryHost{Client: &client, Scheme: "https", Host: p.Address, Path: "/v2", Header: p.Header,
		Capabilities: docker.HostCapabilityPull | docker.HostCapabilityResolve}
}

// noteFailure remembers a node that took no connection.
func (r *resolver) noteFailure(p Peer, err error) {
	if !errors.Is(err, ErrPeerUnreachable) {
		return
	}
	name := "the node"
	if p.Node != "" {
		name = "node " + p.Node
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	meta.SetEntry(&r.unreachable, name+" at "+p.Address, true)
}

// unreachableError names the nodes that took no connection. Its text is the same for each try, since it goes into the status of a task.
func (r *resolver) unreachableError() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Errorf("%w to %s (TCP); a firewall may block that port, or the mesh's UDP", ErrPeerUnreachable,
		strings.Join(slices.Sorted(maps.Keys(r.unreachable)), " or "))
}
