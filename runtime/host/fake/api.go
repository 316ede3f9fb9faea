package fake

import (
	"context"
	"net"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
)

// API is a machine made of parts, and the only one that there is: it implements server.Hosts.
type API struct {
	host.Logs
	host.Images
	host.Pulls
	host.TaskExec
	host.Meter
	host.Snapshots
	host.VolumeData
	host.VolumeBackups
	Registry *Registry // nil for a machine without containers
}

// OfNode implements server.Hosts.
func (a API) OfNode(context.Context, string) (host.API, error) { return a, nil }

// OfTask implements server.Hosts.
func (a API) OfTask(context.Context, string) (host.API, error) { return a, nil }

// Connect implements server.Hosts.
func (API) Connect(context.Context, string) (grpc.ClientConnInterface, error) { return nil, nil }

// NodeOfTask implements server.Hosts.
func (API) NodeOfTask(context.Context, string) string { return "" }

// WithImage returns that no other node has an image.
func (API) WithImage(context.Context, string, string) (*rpc.LocateImageResponse, error) {
	return &rpc.LocateImageResponse{}, nil
}

// AnnouncePull implements server.Hosts.
func (API) AnnouncePull(string, string) func(bool) { return func(bool) {} }

// DialImages returns that the machine serves no images.
func (API) DialImages(context.Context, string) (net.Conn, error) { return nil, host.ErrNotReady }

// ResolveElsewhere returns that no other node reaches a registry.
func (API) ResolveElsewhere(context.Context, string, string) (string, error) { return "", nil }

// ImageRegistry implements server.Hosts.
func (a API) ImageRegistry() (host.ImageRegistry, error) {
	if a.Registry == nil {
		return nil, host.ErrNotReady
	}
	return a.Registry, nil
}

// DeleteImage implements server.Hosts.
func (a API) DeleteImage(ctx context.Context, repository, reference string) error {
	return a.Registry.Delete(ctx, repository, reference)
}

// OfVolume implements server.Hosts.
func (a API) OfVolume(ctx context.Context, volume, _ string) (context.Context, host.Snapshots, string, error) {
	return ctx, a, volume, nil
}
