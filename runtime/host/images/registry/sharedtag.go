package registry

import (
	"context"

	"github.com/containerd/containerd/v2/core/remotes"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/ociarchive"
)

// SharedTagResolver is like Resolver, for a tag that many nodes pull at once without being told its digest. Each asks
// the registry what the tag means, and then other nodes for that content.
func (s *Source) SharedTagResolver() remotes.Resolver {
	return sharedTagResolver{s.resolverWith(TaskCredentials{})}
}

type sharedTagResolver struct{ *resolver }

// Resolve implements remotes.Resolver.
func (r sharedTagResolver) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	name, target, err := r.resolver.Resolve(ctx, ref)
	hasAskedPeers := len(r.peers) > 0 || ociarchive.PinnedDigest(ref, "") != ""
	if err != nil || hasAskedPeers {
		return name, target, err
	}
	pinned, err := ociarchive.FullName(ref, target.Digest.String())
	if err == nil { // the permit is for the tag, since managers know no more
		_, _, _ = r.resolveByPeers(ctx, pinned, ref, beforeRegistry)
	}
	return name, target, err
}
