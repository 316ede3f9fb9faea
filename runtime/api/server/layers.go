package server

import (
	"context"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

// layerHosts are Hosts that know layers by their diff IDs.
type layerHosts interface {
	// FindLayer returns the digest of a blob on this node that has a diff ID.
	FindLayer(ctx context.Context, diffID string) (string, error)
}

// layersServer implements the Layers service. It reads and writes blobs only with the rights of the caller.
type layersServer struct {
	rpc.UnimplementedLayersServer
	*Server
}

func (s layersServer) check(digests []string) error {
	if len(digests) > deltas.MaxDigests {
		return rpc.Invalid("the call has %d digests; send at most %d in one", len(digests), deltas.MaxDigests)
	}
	if _, ok := s.config.Hosts.(layerHosts); !ok {
		return notServed("layers")
	}
	return nil
}

// Find implements the API.
func (s layersServer) Find(ctx context.Context, r *rpc.FindLayersRequest) (*rpc.FindLayersResponse, error) {
	if err := s.check(r.GetDigests()); err != nil {
		return nil, err
	}
	found := &rpc.FindLayersResponse{Layers: map[string]*rpc.StoredLayer{}}
	for _, sum := range r.GetDigests() {
		blobs, err := s.ownBlobs(ctx, sum)
		if err != nil {
			return nil, err
		}
		if layer := s.find(ctx, blobs, sum, r.GetExact()); layer != nil {
			found.Layers[sum] = layer
		}
	}
	return found, nil
}

// find returns the blob with a digest, or else, unless it is exact, one with that diff ID, or nil.
func (s layersServer) find(ctx context.Context, blobs host.ImageRegistry, sum string, isExact bool) *rpc.StoredLayer {
	blob, err := blobs.OpenBlob(ctx, sum)
	if err != nil && isExact {
		return nil
	} else if err != nil {
		if sum, err = s.config.Hosts.(layerHosts).FindLayer(ctx, sum); err != nil {
			return nil
		}
		if blob, err = blobs.OpenBlob(ctx, sum); err != nil {
			return nil
		}
	}
	defer blob.Close()
	return &rpc.StoredLayer{Digest: sum, Size: blob.Size()}
}

// Hold implements the API. It need not say why a blob is missing: the upload that follows reports a full disk.
func (s layersServer) Hold(ctx context.Context, r *rpc.HoldLayersRequest) (*rpc.HoldLayersResponse, error) {
	if err := s.check(r.GetDigests()); err != nil {
		return nil, err
	}
	answer := &rpc.HoldLayersResponse{}
	for _, sum := range r.GetDigests() {
		blobs, err := s.ownBlobs(ctx, sum)
		if err != nil {
			return nil, err
		}
		switch layer := s.find(ctx, blobs, sum, false); {
		case layer == nil:
			err = host.ErrNotFound
		case layer.GetDigest() == sum:
			err = blobs.HoldBlob(ctx, host.ArchiveRepository, sum)
		default:
			err = decompressBlob(ctx, blobs, layer.GetDigest(), sum)
		}
		if err != nil {
			answer.Missing = append(answer.Missing, sum)
		}
	}
	return answer, nil
}
