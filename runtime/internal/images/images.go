// Package images is a node's part in the images of its cluster.
package images

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd"
	"warren.io/warren/runtime/internal/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/imagecopies"
	"warren.io/warren/runtime/node/imagepeers"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Exchange passes images from node to node, and records what people do with them.
type Exchange struct {
	Log   logr.Logger
	Link  *cluster.Link
	Hosts *hosts.Hosts
}

// NewPeers returns this node's part in passing images from node to node.
func (x Exchange) NewPeers(onEvent func(host.Event)) *imagepeers.Peers {
	return &imagepeers.Peers{KeysDir: x.Link.KeysDir(), Log: x.Log.WithName("images"), OnEvent: onEvent, Relay: x.relay,
		IssueKeys: func() error {
			if x.Link.IsWorker() || x.Link.HasPeers() {
				return nil
			}
			// Without an address for other managers, nothing else needs the certificate of a node.
			_, _, err := pki.OpenPeerCert(x.Link.KeysDir(), x.Link.Name)
			return err
		},
		Images: func() (host.ImageReader, error) {
			h, err := x.Hosts.Local()
			if err != nil {
				return nil, err
			}
			return h.ImageReader(), nil
		},
		Locate: func(ctx context.Context, image string) (*rpc.LocateImageResponse, error) {
			if x.Link.Disconnected() { // a registry may answer sooner than the call would fail
				return nil, fmt.Errorf("%w: no manager answers", store.ErrUnavailable)
			}
			if x.Link.IsWorker() {
				return x.Link.Uplink.Conn.LocateImage(ctx, image)
			}
			return x.Hosts.WithImage(ctx, x.Link.Name, image)
		}}
}

// relay connects to the image server of another node through a manager.
func (x Exchange) relay(ctx context.Context, to string) (net.Conn, error) {
	if x.Link.IsWorker() {
		return x.Link.Uplink.DialImages(ctx, to)
	}
	return x.Hosts.DialImages(ctx, to)
}

// elsewhereTimeout is longer than a manager waits for other nodes.
const elsewhereTimeout = 15 * time.Second

// ResolveElsewhere returns what other nodes hear from the registry about a tag, or "".
func (x Exchange) ResolveElsewhere(ctx context.Context, image string) (digest string) {
	ctx, cancel := context.WithTimeout(ctx, elsewhereTimeout)
	defer cancel()
	var err error
	switch {
	case x.Link.Disconnected():
	case x.Link.IsWorker():
		digest, err = x.Link.Uplink.Conn.ResolveElsewhere(ctx, image)
	default:
		digest, err = x.Hosts.ResolveElsewhere(ctx, x.Link.Name, image)
	}
	if err != nil {
		x.Log.V(1).Info("cannot have other nodes resolve a tag", "image", image, "cause", err.Error())
	}
	return digest
}

// NewRecords returns how this node records in the store which images people have imported. A worker does not.
func (x Exchange) NewRecords() *imagecopies.Records {
	return &imagecopies.Records{Log: x.Log.WithName("images"), Node: func() string { return x.Link.Name }, Store: func() store.Store {
		if x.Link.IsWorker() {
			return nil
		}
		return x.Link.Store
	}}
}

// Release tells the registry of this machine that it need not keep an image.
func (x Exchange) Release(ctx context.Context, digest string) {
	if h, err := x.Hosts.Local(); err == nil {
		h.ImageRegistry().ReleaseImage(ctx, digest)
	}
}

// RecordingHost records the images that come in archives.
type RecordingHost struct {
	*containerd.Host
	Records *imagecopies.Records
}

// ImportImage implements imagedir.Host.
func (h RecordingHost) ImportImage(ctx context.Context, from io.Reader, o host.ImportOptions) ([]host.Image, error) {
	images, err := h.Host.ImportImage(ctx, from, o)
	if err == nil {
		h.Records.Imported(ctx, images)
	}
	return images, err
}

// ImportAllPlatforms implements host.ContentStore.
func (h RecordingHost) ImportAllPlatforms(ctx context.Context, from io.Reader) ([]host.Image, error) {
	images, err := h.Host.ImportAllPlatforms(ctx, from)
	if err == nil {
		h.Records.Imported(ctx, images)
	}
	return images, err
}
