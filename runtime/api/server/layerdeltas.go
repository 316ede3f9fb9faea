package server

import (
	"context"
	"io"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/apis/rpc"
)

// deltasServer implements the Deltas service.
type deltasServer struct {
	rpc.UnimplementedDeltasServer
	*Server
}

// FindBlobs implements the API.
func (s deltasServer) FindBlobs(ctx context.Context, r *rpc.FindBlobsRequest) (*rpc.FindBlobsResponse, error) {
	found := &rpc.FindBlobsResponse{}
	for _, sum := range r.GetDigests() {
		blobs, err := s.blobStore(ctx, sum)
		if err != nil {
			return nil, err
		}
		if blob, err := blobs.OpenBlob(ctx, sum); err == nil {
			_ = blob.Close()
			found.Digests = append(found.Digests, sum)
		}
	}
	return found, nil
}

// ApplyDelta implements the API.
func (s deltasServer) ApplyDelta(ctx context.Context, r *rpc.ApplyDeltaRequest) (*rpc.ApplyDeltaResponse, error) {
	blobs, err := s.blobStore(ctx, r.GetDelta())
	if err != nil {
		return nil, err
	}
	if digest.Digest(r.GetDigest()).Validate() != nil || r.GetSize() <= 0 {
		return nil, rpc.Invalid("the request needs the digest and the size of the layer")
	}
	delta, err := blobs.OpenBlob(ctx, r.GetDelta())
	if err != nil {
		return nil, err
	}
	defer delta.Close()
	return &rpc.ApplyDeltaResponse{}, blobs.ApplyDelta(ctx, io.NewSectionReader(delta, 0, delta.Size()), r.GetDigest(), r.GetSize())
}
