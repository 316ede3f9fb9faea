package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// LocateImage returns other nodes that have an image, given by its full name or digest.
func (c *Conn) LocateImage(ctx context.Context, image string) (*rpc.LocateImageResponse, error) {
	r, err := rpc.NewImagesClient(c.transport).Locate(ctx, &rpc.LocateImageRequest{Image: image})
	return r, c.explain(ctx, err)
}

// ResolveElsewhere returns what other nodes hear from the registry about a tag, given by its full name, or "".
func (c *Conn) ResolveElsewhere(ctx context.Context, image string) (string, error) {
	r, err := rpc.NewTagsClient(c.transport).ResolveElsewhere(ctx, &rpc.ResolveElsewhereRequest{Image: image})
	return r.GetDigest(), c.explain(ctx, err)
}
