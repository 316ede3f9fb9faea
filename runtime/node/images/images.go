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
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/images/imagecopies"
	"warren.io/warren/runtime/node/images/imagepeers"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Exchange gets images from a directory and from other nodes, and records what people do with them.
type Exchange struct {
	Log    logr.Logger
	Link   *cluster.Link
	Events *cluster.Events
	Hosts  *hosts.Hosts
	Dir    *DirImporter
	Copies imagecopies.Copies
}

// Connect completes Dir, Copies and the image services of Hosts. A worker records nothing in the store.
func (x *Exchange) Connect(disk *reserve.Monitor) {
	log := x.Log.WithName("images")
	x.Dir.Log, x.Dir.Record = x.Log, x.Events.RecordHost
	x.Dir.SetHealth = func(err error) { x.Link.Member.SetHealth("images-dir", err) }
	x.Copies.Log, x.Copies.DiskFull, x.Copies.OnEvent = log, disk.Full, x.Events.Enqueue
	x.Copies.Images, x.Copies.Source = x.Hosts.LocalImages, x.Hosts.CopySource
	x.Hosts.ImageRecords = &imagecopies.Records{Log: log, Node: func() string { return x.Link.Name }, Store: func() store.Store {
		if x.Link.IsWorker() {
			return nil
		}
		return x.Link.Store
	}}
	x.Hosts.Repositories = &imagecopies.Repositories{Records: x.Hosts.ImageRecords, Images: x.Hosts.ImagesOf,
		OnEvent: x.Events.Enqueue,
		Release: func(ctx context.Context, digest string) {
			if h, err := x.Hosts.Local(); err == nil {
				h.ImageRegistry().ReleaseImage(ctx, digest)
			}
		},
	}
	x.Hosts.ImagePeers = &imagepeers.Peers{KeysDir: x.Link.KeysDir(), Log: log, OnEvent: x.HostEvent, Relay: x.relay,
		CheckNode: x.Link.CheckPeer,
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
func (x *Exchange) relay(ctx context.Context, to string) (net.Conn, error) {
	if x.Link.IsWorker() {
		return x.Link.Uplink.DialImages(ctx, to)
	}
	return x.Hosts.DialImages(ctx, to)
}

// elsewhereTimeout is longer than a manager waits for other nodes.
const elsewhereTimeout = 15 * time.Second

// ResolveElsewhere returns what other nodes hear from the registry about a tag, or "".
func (x *Exchange) ResolveElsewhere(ctx context.Context, image string) (digest string) {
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

// HostEvent records an event of this machine. If an image is damaged, an archive may have what is missing.
func (x *Exchange) HostEvent(e host.Event) {
	if e.Reason == host.ReasonImageDamaged {
		x.Dir.Trigger()
	}
	x.Events.Enqueue(e)
}

// RecordingHost records the images that come in archives.
type RecordingHost struct {
	*containers.Host
	Records *imagecopies.Records
}

// ImportImage implements ImportHost.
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
