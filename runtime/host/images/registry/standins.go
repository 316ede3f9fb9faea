package registry

import (
	"context"
	"maps"
	"net/http"
	"net/url"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// StandInHeader tells another node that a layer may come in another compression. The answer names its digest.
const StandInHeader = "Warren-Stand-In"

// Offer is a blob that another node has in the place of a layer. Nobody has verified it yet.
type Offer struct {
	ocispec.Descriptor
	// IsCostly says that it would cross the link of the site, and saves little over the layer in the registry, which
	// may have a delta.
	IsCostly bool
}

// AskForStandIn asks the nodes that a resolver has found what they have of a layer. It reports false if the first one
// that has anything has the layer itself. A node that is pulling the image answers as soon as it knows.
func AskForStandIn(ctx context.Context, from remotes.Resolver, layer ocispec.Descriptor) (Offer, bool) {
	if r, ok := from.(peerResolver); ok {
		from = r.resolver
	}
	r, ok := from.(*resolver)
	if !ok {
		return Offer{}, false
	}
	for _, peer := range r.peers {
		address := url.URL{Scheme: peer.Scheme, Host: peer.Host, Path: peer.Path + "/image/blobs/" + layer.Digest.String()}
		request := &http.Request{Method: http.MethodHead, URL: &address, Header: http.Header{StandInHeader: {"true"}}}
		maps.Copy(request.Header, peer.Header)
		answer, err := peer.Client.Do(request.WithContext(ctx))
		if err != nil {
			continue
		}
		_ = answer.Body.Close()
		sum, err := digest.Parse(answer.Header.Get("Docker-Content-Digest"))
		if err == nil && answer.StatusCode == http.StatusOK {
			blob := ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: sum, Size: answer.ContentLength}
			return Offer{blob, r.peersAreRemote && blob.Size > layer.Size*9/10}, sum != layer.Digest
		}
	}
	return Offer{}, false
}
