package containerd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
)

// SetVolumePeers enables the standbys of volumes. The host supplies p.Unleased.
func (h *Host) SetVolumePeers(p volumes.Peers) {
	p.Unleased = h.unleasedWriters
	h.volumes.SetPeers(h.ctx, p)
	h.leases().SetVolumes(h.volumes)
}

// ServeStandby answers the standby of a volume on this node, or a node whose standby this one is.
func (h *Host) ServeStandby(node string, conn net.Conn) { h.volumes.Serve(h.ctx, node, conn) }

// admitWriter returns the IDs of the local volumes for which a container needs a lease.
func (h *Host) admitWriter(ctx context.Context, t host.Task) (leased []string, _ error) {
	writes := t.Template.Volumes()
	for _, v := range t.Volumes {
		if !writes[v.Name] {
			continue
		}
		needsLease, err := h.volumes.AdmitWriter(ctx, v)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		if needsLease {
			leased = append(leased, v.ID())
		}
	}
	return leased, nil
}

// unleasedWriters implements volumes.Peers.Unleased.
func (h *Host) unleasedWriters(id, dir string) (tasks []string, _ error) {
	volume, _ := v1.ParseDataID(id)
	// Containers that are being created come first: one that finishes meanwhile is then found by its mounts.
	var writers []string
	taskOf := map[string]string{}
	h.mu.Lock()
	for name, w := range h.workers {
		taskOf[name] = w.state.Within
		if w.state.Phase == host.Creating && (w.want == nil || w.want.Template.Volumes()[volume]) {
			writers = append(writers, name)
		}
	}
	h.mu.Unlock()
	running, err := mountUsers{h.env}.Writers(dir)
	for _, name := range append(writers, running...) {
		if !h.leases().Covers(name, id) {
			tasks = append(tasks, cmp.Or(taskOf[name], name))
		}
	}
	slices.Sort(tasks)
	return slices.Compact(tasks), err
}
