package sim

import (
	"context"
	"errors"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// CutMesh keeps a node from the standbys and primaries of its volumes for a time. Cut does not.
func (w *Cluster) CutMesh(node int, d time.Duration) {
	n := w.nodes[node]
	n.unmeshed++
	w.timers.set(w.now.Add(d), func() { n.unmeshed-- })
}

// peer implements fake.Hooks.Peer.
func (n *node) peer(name string) *fake.Machine {
	other := n.w.byName[name]
	if other == nil || other.off || n.off || other.unmeshed+n.unmeshed > 0 {
		return nil
	}
	return other.machine
}

// currentVolume implements fake.Hooks.ReadVolume.
func (n *node) currentVolume(name string) (*v1.Volume, bool) {
	o, err := n.Get(context.Background(), meta.Key{Kind: v1.VolumeKind.Name, Name: name})
	v, _ := o.(*v1.Volume)
	return v, err == nil || errors.Is(err, store.ErrNotFound)
}
