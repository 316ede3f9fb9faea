package client

import (
	"context"
	"net"

	"warren.io/warren/apis/rpc"
)

// LocateImage returns other nodes that have an image, given by its full name or digest.
func (c *Conn) LocateImage(ctx context.Context, image string) (*rpc.LocateImageResponse, error) {
	return rpc.NewImagesClient(c).Locate(ctx, &rpc.LocateImageRequest{Image: image})
}

// ResolveElsewhere returns what other nodes hear from the registry about a tag, given by its full name, or "".
func (c *Conn) ResolveElsewhere(ctx context.Context, image string) (string, error) {
	r, err := rpc.NewTagsClient(c).ResolveElsewhere(ctx, &rpc.ResolveElsewhereRequest{Image: image})
	return r.GetDigest(), err
}

// DialImages connects to the image server of a node, "" for the one that is asked. ctx limits only the wait for the connection, which has no
// deadlines.
func (c *Conn) DialImages(ctx context.Context, node string) (net.Conn, error) {
	call, cancel := context.WithCancel(context.Background())
	defer context.AfterFunc(ctx, cancel)()
	if node != "" {
		call = WithNode(call, node)
	}
	stream, err := rpc.NewImageRelayClient(c).Connect(call)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, c.explain(ctx, err)
	}
	return rpc.NewStreamConn(c.target, stream.Recv, stream.Send, cancel), nil
}

// Layers returns the service that answers the questions of an import.
func (h Host) Layers() rpc.LayersClient { return rpc.NewLayersClient(h.conn) }
