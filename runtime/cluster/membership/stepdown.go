package membership

import (
	"context"
	"errors"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// FollowVolumes keeps Identity.Primary up to date until ctx ends. It is needed when the store can no longer be read.
func (m *Member) FollowVolumes(ctx context.Context) {
	if !m.HasPeers() {
		return
	}
	primaries, listed := map[string]bool{}, false
	save := func() {
		listed = true
		if err := m.Update(func(id *Identity) { id.Primary = len(primaries) > 0 }); err != nil {
			m.Log.Error(err, "cannot record whether this node has a volume with a standby")
		}
	}
	store.Follow(ctx, m.Etcd.Load().Local(), v1.VolumeKind.Name, retryInterval, func(name string, o meta.Object) {
		delete(primaries, name)
		if v, ok := o.(*v1.Volume); ok && v.Status.Node == m.Name && v.Status.Standby.Node != "" {
			primaries[name] = true
		}
		if listed {
			save()
		}
	}, save)
}

// stopSupersededTasks stops the tasks of a manager whose volumes may have been promoted elsewhere. It does not wait for
// the new store to say which, since that never arrives through a one-way cut.
func (m *Member) stopSupersededTasks(ctx context.Context) error {
	if !m.Identity().Superseded {
		return nil
	}
	ran, err := m.StopLeftTasks(ctx)
	if err != nil { // the agent has another try once it has the new store
		m.Log.Error(err, "cannot stop the tasks from before the takeover")
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	err = m.Update(func(id *Identity) { id.Superseded = false })
	if ran { // a process can open containerd only once
		return errors.Join(ErrRestart, err)
	}
	return err
}
