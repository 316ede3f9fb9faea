package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/leases"
	"warren.io/warren/runtime/internal/volume/standby"
	"warren.io/warren/runtime/store"
)

// keepLeases renews the leases of tasks that are the only writers of remote volumes, as long as the managers confirm them. It starts before
// containers do: those of an earlier process have little time. useless is called when a manager cannot answer, so that another one is asked next.
func (n *node) keepLeases(ctx context.Context, managers store.Store, useless func()) {
	table := leases.ForDir(filepath.Join(n.RunDir, "leases"))
	table.SetConfirm(confirmWriters(managers, useless))
	n.Go(func() { table.Run(ctx) })
}

func confirmWriters(managers store.Store, useless func()) leases.ConfirmFunc {
	return func(ctx context.Context, task string, uid int64, begins bool) error {
		err := v1.ConfirmWriter(func(key meta.Key) (meta.Object, error) { return getCurrent(ctx, managers, key) }, task, uid, begins)
		if errors.Is(err, store.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
			useless()
		}
		return err
	}
}

// confirmPrimary asks the managers whether this node may go on writing a volume with automatic failover.
func (n *node) confirmPrimary(ctx context.Context, id string, r standby.Request) standby.Verdict {
	managers := n.store
	if n.id.IsWorker() {
		managers = n.worker.uplink.Conn
	}
	name, _ := v1.ParseDataID(id)
	o, err := getCurrent(ctx, managers, meta.Key{Kind: v1.VolumeKind.Name, Name: name})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return standby.Unknown
	}
	v, _ := o.(*v1.Volume)
	return standby.Confirm(v, id, n.id.Name, r)
}

// getCurrent returns an object as a majority of managers has it now.
func getCurrent(ctx context.Context, s store.Store, key meta.Key) (meta.Object, error) {
	var old *store.Stale
	o, err := s.Get(store.WithStaleHandler(ctx, func(is store.Stale) { old = &is }), key)
	if err == nil && old != nil {
		return nil, fmt.Errorf("%w: %s", store.ErrUnavailable, old.Reason)
	}
	return o, err
}
