package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd"
	"warren.io/warren/runtime/node/imagecopies"
	"warren.io/warren/runtime/node/imagepeers"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// newImagePeers returns this node's part in passing images from node to node.
func (n *node) newImagePeers() *imagepeers.Peers {
	return &imagepeers.Peers{KeysDir: n.id.KeysDir(), Log: n.Log.WithName("images"), OnEvent: n.hostEvent, Relay: n.relayImages,
		IssueKeys: func() error {
			if n.id.IsWorker() || n.member.HasPeers() {
				return nil
			}
			// Without an address for other managers, nothing else needs the certificate of a node.
			_, _, err := pki.OpenPeerCert(n.id.KeysDir(), n.id.Name)
			return err
		},
		Images: func() (host.ImageReader, error) {
			h, err := n.hosts.Local()
			if err != nil {
				return nil, err
			}
			return h.ImageReader(), nil
		},
		Locate: func(ctx context.Context, image string) (*rpc.LocateImageResponse, error) {
			if n.disconnected() { // a registry may answer sooner than the call would fail
				return nil, fmt.Errorf("%w: no manager answers", store.ErrUnavailable)
			}
			if n.id.IsWorker() {
				return n.worker.uplink.Conn.LocateImage(ctx, image)
			}
			return n.hosts.WithImage(ctx, n.id.Name, image)
		}}
}

// relayImages connects to the image server of another node through a manager.
func (n *node) relayImages(ctx context.Context, to string) (net.Conn, error) {
	if n.id.IsWorker() {
		return n.worker.uplink.DialImages(ctx, to)
	}
	return n.hosts.DialImages(ctx, to)
}

// elsewhereTimeout is longer than a manager waits for other nodes.
const elsewhereTimeout = 15 * time.Second

// resolveElsewhere returns what other nodes hear from the registry about a tag, or "".
func (n *node) resolveElsewhere(ctx context.Context, image string) (digest string) {
	ctx, cancel := context.WithTimeout(ctx, elsewhereTimeout)
	defer cancel()
	var err error
	switch {
	case n.disconnected():
	case n.id.IsWorker():
		digest, err = n.worker.uplink.Conn.ResolveElsewhere(ctx, image)
	default:
		digest, err = n.hosts.ResolveElsewhere(ctx, n.id.Name, image)
	}
	if err != nil {
		n.Log.V(1).Info("cannot have other nodes resolve a tag", "image", image, "cause", err.Error())
	}
	return digest
}

// newImageRecords returns how this node records in the store which images people have imported. A worker does not.
func (n *node) newImageRecords() *imagecopies.Records {
	return &imagecopies.Records{Log: n.Log.WithName("images"), Node: func() string { return n.id.Name }, Store: func() store.Store {
		if n.id.IsWorker() {
			return nil
		}
		return n.store
	}}
}

// newRepositories returns how this node takes pushes and deletions from clients of registries.
func (n *node) newRepositories() *imagecopies.Repositories {
	return &imagecopies.Repositories{Records: n.hosts.ImageRecords, Images: n.hosts.ImagesOf, Spare: n.disk.Spare, OnEvent: n.events.enqueue,
		Release: func(ctx context.Context, digest string) {
			if h, err := n.hosts.Local(); err == nil {
				h.ImageRegistry().ReleaseImage(ctx, digest)
			}
		},
		SetObjects: func(ctx context.Context, set *v1.Set) ([]meta.Object, error) {
			return n.controlPlane.sets().KeptObjects(ctx, set)
		}}
}

// importingHost records the images that come in archives.
type importingHost struct {
	*containerd.Host
	records *imagecopies.Records
}

// ImportImage implements imagedir.Host.
func (h importingHost) ImportImage(ctx context.Context, from io.Reader, o host.ImportOptions) ([]host.Image, error) {
	images, err := h.Host.ImportImage(ctx, from, o)
	if err == nil {
		h.records.Imported(ctx, images)
	}
	return images, err
}

// ImportAllPlatforms implements host.ContentStore.
func (h importingHost) ImportAllPlatforms(ctx context.Context, from io.Reader) ([]host.Image, error) {
	images, err := h.Host.ImportAllPlatforms(ctx, from)
	if err == nil {
		h.records.Imported(ctx, images)
	}
	return images, err
}
