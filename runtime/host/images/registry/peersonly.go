package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/ociarchive"
)

// ErrNoPeer means that no other node sends an image.
var ErrNoPeer = errors.New("no other node sends the image")

// PeerResolver returns a resolver that gets images from other nodes only.
func (s *Source) PeerResolver() remotes.Resolver {
	none := docker.RegistryHost{Client: &http.Client{Transport: noRegistry{}}, Scheme: "https", Host: "none", Path: "/v2", Capabilities: docker.HostCapabilityPull}
	return peerResolver{&resolver{source: s, outside: fixed([]docker.RegistryHost{none})}}
}

type peerResolver struct{ *resolver }

// Resolve implements remotes.Resolver.
func (r peerResolver) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	name, target, err := r.resolveByPeers(ctx, ref, cmp.Or(ociarchive.PinnedDigest(ref, ""), ref), allRanks)
	if err != nil && len(r.unreachable) > 0 {
		err = BlockedError{r.unreachableError()}
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrNoPeer, err)
	}
	r.deltas = &deltaFinder{resolver: r.resolver, image: target.Digest} // it finds none, and says so
	return name, target, err
}

// noRegistry takes the place of the registry that would help out.
type noRegistry struct{}

// RoundTrip implements http.RoundTripper.
func (noRegistry) RoundTrip(*http.Request) (*http.Response, error) { return nil, ErrNoPeer }
