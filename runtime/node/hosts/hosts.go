// Package hosts finds the machine that a call is about. A manager reaches every node; a worker answers only for itself.
package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/node/images/imagecopies"
	"warren.io/warren/runtime/node/images/imagepeers"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/store"
)

// startPatience is how long a call about this machine waits for its containers: scripts make calls as soon as warren answers.
const startPatience = 10 * time.Second

// Hosts implements server.Hosts.
type Hosts struct {
	Store store.Store // as the API serves it
	// Self returns the name of this node.
	Self func() string
	// CheckManager returns an error on a worker.
	CheckManager func() error
	// Dial returns the API of another node.
	Dial func(node string) (*client.Store, error)
	// CallsFrom returns the IP address from which a node is connected to this manager, or "". It may be nil.
	CallsFrom func(node string) string
	// ImagePeers passes images from node to node.
	ImagePeers *imagepeers.Peers
	// ImageRecords has what people do with images.
	ImageRecords *imagecopies.Records
	// Repositories has what clients of registries do with them.
	Repositories *imagecopies.Repositories
	// Recorder has what the tasks of this machine were refused. Open needs it.
	Recorder fence.Recorder

	pulls imagepeers.Pulls // that this manager has ordered

	mu      sync.Mutex
	local   *local
	waiting []func()
	open    <-chan struct{} // once somebody has waited
}

// local is this machine.
type local struct {
	*containers.Host
	host.VolumeBackups
	fence.Recorder
	mesh host.Mesh
}

// Usage implements host.Meter.
func (l *local) Usage(ctx context.Context) (host.Usage, error) {
	u, err := l.Host.Usage(ctx)
	mesh := l.mesh.Mesh()
	u.Peers, u.MeshReceived, u.MeshSent = mesh.Peers, mesh.Received, mesh.Sent
	return u, err
}

// PullImage implements host.Images.
func (l *local) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	return l.Host.PullImage(imagepeers.WithSource(ctx, r.Source), r, progress)
}

// Open adds this machine, when its containers are up.
func (h *Hosts) Open(c *containers.Host, backups host.VolumeBackups, mesh host.Mesh) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.local = &local{c, backups, h.Recorder, mesh}
	for _, f := range h.waiting {
		f()
	}
	h.waiting = nil
}

// WhenOpen calls f once the containers of this machine are up.
func (h *Hosts) WhenOpen(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.local == nil {
		h.waiting = append(h.waiting, f)
		return
	}
	f()
}

func (h *Hosts) here() (*local, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.local == nil {
		return nil, store.Unavailablef("containers are not up yet")
	}
	return h.local, nil
}

// started is like here, but waits for a machine that has just started.
func (h *Hosts) started(ctx context.Context) (*local, error) {
	select {
	case <-h.opened():
	case <-ctx.Done():
	case <-time.After(startPatience):
	}
	return h.here()
}

// opened returns a channel that is closed once the containers are up.
func (h *Hosts) opened() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.open == nil {
		up := make(chan struct{})
		if h.open = up; h.local != nil {
			close(up)
		} else {
			h.waiting = append(h.waiting, func() { close(up) })
		}
	}
	return h.open
}

// Local returns the containers of this machine.
func (h *Hosts) Local() (*containers.Host, error) {
	l, err := h.here()
	if err != nil {
		return nil, err
	}
	return l.Host, nil
}

// LocalImages returns the images of this machine. What is done with them is not recorded.
func (h *Hosts) LocalImages() (host.Images, error) { return h.here() }

// ImagesOf is like LocalImages, for any node.
func (h *Hosts) ImagesOf(ctx context.Context, node string) (host.Images, error) {
	return h.ofNode(ctx, node)
}

// Usage implements host.Meter for this machine.
func (h *Hosts) Usage(ctx context.Context) (host.Usage, error) {
	l, err := h.here()
	if err != nil {
		return host.Usage{}, err
	}
	return l.Usage(ctx)
}

// OfNode returns the machine of a node, "" for this one.
func (h *Hosts) OfNode(ctx context.Context, node string) (host.API, error) {
	found, err := h.ofNode(ctx, node)
	if err != nil {
		return nil, err
	}
	return h.ImageRecords.Recorded(found), nil
}

func (h *Hosts) ofNode(ctx context.Context, node string) (host.API, error) {
	if node == "" || node == h.Self() {
		return h.started(ctx)
	}
	if err := h.CheckManager(); err != nil {
		return nil, err
	}
	_, err := h.Store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: node})
	if errors.Is(err, store.ErrNotFound) {
		return nil, fmt.Errorf("node %q: %w\ntry: warrenctl get nodes", node, store.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	return h.dial(node)
}

func (h *Hosts) dial(node string) (host.API, error) {
	s, err := h.Dial(node)
	if err != nil {
		return nil, err
	}
	return s.Host, nil
}

// Connect implements server.Hosts.
func (h *Hosts) Connect(ctx context.Context, node string) (grpc.ClientConnInterface, error) {
	machine, err := h.ofNode(ctx, node)
	if other, ok := machine.(client.Host); ok {
		return other.Conn(), nil
	}
	return nil, err
}

// OfTask returns the machine that a task is on.
func (h *Hosts) OfTask(ctx context.Context, task string) (host.API, error) {
	if node := h.NodeOfTask(ctx, task); node != "" {
		return h.dial(node)
	}
	return h.here()
}

// NodeOfTask returns "" for this node: also for unknown tasks, since it says best that there is no such task.
func (h *Hosts) NodeOfTask(ctx context.Context, task string) string {
	if h.CheckManager() != nil {
		return ""
	}
	o, err := h.Store.Get(ctx, meta.Key{Kind: v1.TaskKind.Name, Name: v1.TaskOf(task)})
	if err != nil || o.(*v1.Task).Spec.Node == h.Self() {
		return ""
	}
	return o.(*v1.Task).Spec.Node
}

// leftover and the ID of data, as in data/db-17, is how a manager asks a node for snapshots of data that has moved away: the node does not know
// the volume any more.
const leftover = "data/"

// OfVolume returns the machine that has the data of a volume, and what the volume is called there. If the caller names a node, it returns that
// one, which may have snapshots from before the data moved away. Calls to it need the context that it returns.
func (h *Hosts) OfVolume(ctx context.Context, volume, node string) (context.Context, host.Snapshots, string, error) {
	if id, ok := strings.CutPrefix(volume, leftover); ok && node == h.Self() {
		if name, _ := v1.ParseDataID(id); name == "" {
			return ctx, nil, "", fmt.Errorf("%.80q is not the data of a volume", id)
		}
		l, err := h.here()
		return ctx, l, id, err
	}
	o, err := h.Store.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: volume})
	if errors.Is(err, store.ErrNotFound) {
		return ctx, nil, "", fmt.Errorf("volume %q: %w", volume, store.ErrNotFound)
	}
	if err != nil {
		return ctx, nil, "", err
	}
	v := o.(*v1.Volume)
	if err := v1.CheckOnNode(v); err != nil {
		return ctx, nil, "", err
	}
	at, id := cmp.Or(node, v.Status.Node), v1.DataID(volume, v.Metadata.UID)
	if at == "" {
		return ctx, nil, "", fmt.Errorf("volume %s has no data yet: no task has used it", volume)
	}
	there, err := h.OfNode(ctx, at)
	switch {
	case err != nil:
		return ctx, nil, "", err
	case at == h.Self() && at == v.Status.Node && !host.IsAlone(ctx):
		all, err := h.withCompanions(ctx, v, there)
		return ctx, all, id, err
	case at == h.Self():
		return ctx, there, id, nil
	case at != v.Status.Node:
		return client.WithNode(ctx, at), there, leftover + id, nil
	}
	return ctx, there, volume, nil
}

// MeshPeers returns the state of this machine's tunnels, nothing before containers are up.
func (h *Hosts) MeshPeers() []host.PeerState {
	l, err := h.here()
	if err != nil {
		return nil
	}
	return l.mesh.Mesh().Peers
}
