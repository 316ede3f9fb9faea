package client

import (
	"context"
	"io"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
)

// Host is the machine of the node: its tasks, images and volumes.
type Host struct {
	conn *Conn
	api  rpc.WarrenClient
}

var _ host.API = Host{}

// Conn returns the connection to the node.
func (h Host) Conn() *Conn { return h.conn }

// ReadLogs implements host.Logs.
func (h Host) ReadLogs(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	return receive(ctx, h.conn, h.api.Logs, rpc.ToLogOptions(task, o), func(m *rpc.LogsResponse) error {
		for _, l := range m.GetLines() {
			if err := emit(l.Line()); err != nil {
				return err
			}
		}
		return nil
	})
}

// ListImages implements host.Images.
func (h Host) ListImages(ctx context.Context) ([]host.Image, error) {
	r, err := h.api.ListImages(ctx, &rpc.ListImagesRequest{})
	if err != nil {
		return nil, err
	}
	return rpc.FromImages(r.GetImages()), nil
}

// RemoveImage implements host.Images.
func (h Host) RemoveImage(ctx context.Context, image string) error {
	_, err := h.api.RemoveImage(ctx, &rpc.RemoveImageRequest{Image: image})
	return err
}

// PinImage implements host.Images.
func (h Host) PinImage(ctx context.Context, image string, pinned bool) error {
	_, err := h.api.PinImage(ctx, &rpc.PinImageRequest{Image: image, Pinned: pinned})
	return err
}

// TagImage implements host.Images.
func (h Host) TagImage(ctx context.Context, image, name string) (string, error) {
	r, err := h.api.TagImage(ctx, &rpc.TagImageRequest{Image: image, Name: name})
	return r.GetName(), err
}

// ResolveImage implements host.Images.
func (h Host) ResolveImage(ctx context.Context, image string) (string, error) {
	r, err := rpc.NewTagsClient(h.conn).ResolveImage(ctx, &rpc.ResolveImageRequest{Image: image})
	return r.GetDigest(), err
}

// PullImage implements host.Images.
func (h Host) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	var image host.Image
	err := receive(ctx, h.conn, h.api.PullImage, rpc.ToPullRequest(r), func(m *rpc.PullImageResponse) error {
		if m.GetImage() != nil {
			image = rpc.FromImages([]*rpc.Image{m.GetImage()})[0]
			return nil
		}
		return progress(m.GetProgress().Host())
	})
	return image, err
}

// ImportImage implements host.Images. Of o, only Pin and Name are sent.
func (h Host) ImportImage(ctx context.Context, archive io.Reader, o host.ImportOptions) ([]host.Image, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, err := h.api.ImportImage(ctx)
	if err != nil {
		return nil, h.conn.explain(ctx, err)
	}
	if err := h.conn.sendArchive(ctx, archive, "archive", func(data []byte, blob string) error {
		return out.Send(&rpc.ImportImageRequest{Data: data, Blob: blob, Pin: o.Pin, Name: o.Name})
	}); err != nil {
		return nil, err
	}
	r, err := out.CloseAndRecv()
	if err != nil {
		return nil, h.conn.explain(ctx, err)
	}
	return rpc.FromImages(r.GetImages()), nil
}

// WatchPulls implements host.Pulls.
func (h Host) WatchPulls(ctx context.Context, emit func([]host.Pull) error) error {
	return receive(ctx, h.conn, h.api.WatchPulls, &rpc.WatchPullsRequest{}, func(m *rpc.WatchPullsResponse) error { return emit(m.Host()) })
}

// Pulls returns the images that the node is pulling now.
func (h Host) Pulls(ctx context.Context) (all []host.Pull, err error) {
	return host.CurrentPulls(ctx, h)
}

// ExportImages writes images of the node as an OCI archive, without the layers of these digests.
func (h Host) ExportImages(ctx context.Context, w io.Writer, images, without []string) error {
	return receive(ctx, h.conn, rpc.NewBundlesClient(h.conn).Export, &rpc.ExportImagesRequest{Images: images, Without: without}, writeData[*rpc.ExportImagesResponse](w))
}
