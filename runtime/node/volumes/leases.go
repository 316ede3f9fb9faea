package volumes

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/standby"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store"
)

// Leases keeps the leases of tasks that are the only writers of their volumes, as long as the managers confirm them.
type Leases struct {
	membership.Env
	RunDir string
	Link   *cluster.Link
	Leader *leader.Leader
}

// Part renews the leases for remote volumes. It starts before containers do: those of an earlier process have little time.
func (l Leases) Part() part.Part {
	return part.Part{Name: "leases", Start: part.Infallible(func(ctx context.Context) {
		useless := func() {}
		if l.IsWorker() {
			useless = l.Link.Uplink.ReportUseless
		}
		table := leases.ForDir(filepath.Join(l.RunDir, "leases"))
		table.SetConfirm(confirmWriters(l.Link.Managers(), useless))
		l.Go(func() { table.Run(ctx) })
		l.delayWriters(ctx)
	})}
}

// confirmWriters calls useless when a manager cannot answer, so that another one is asked next.
func confirmWriters(managers store.Store, useless func()) leases.ConfirmFunc {
	return func(ctx context.Context, task string, uid int64, begins bool) error {
		err := v1.ConfirmWriter(func(key meta.Key) (meta.Object, error) { return cluster.GetCurrent(ctx, managers, key) }, task, uid, begins)
		if errors.Is(err, store.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
			useless()
		}
		return err
	}
}

// ConfirmPrimary asks the managers whether this node may go on writing a volume with automatic failover.
func (l Leases) ConfirmPrimary(ctx context.Context, id string, r standby.Request) standby.Verdict {
	name, _ := v1.ParseDataID(id)
	o, err := cluster.GetCurrent(ctx, l.Link.Managers(), meta.Key{Kind: v1.VolumeKind.Name, Name: name})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return standby.Unknown
	}
	v, _ := o.(*v1.Volume)
	return standby.Confirm(v, id, l.Name, r)
}

// delayWriters makes new writers of remote volumes wait after a recovery, until those that this store does not know have lost their
// leases. It returns at once.
func (l Leases) delayWriters(ctx context.Context) {
	lease := l.Identity().Leases
	if lease == 0 || l.IsWorker() {
		return
	}
	wait := v1.LeaseWait(time.Duration(lease))
	l.Leader.WritersFrom = time.Now().Add(wait)
	l.Go(func() {
		if !delay.Sleep(ctx, wait) {
			return
		}
		if err := l.Update(func(id *membership.Identity) { id.Leases = 0 }); err != nil {
			l.Log.Error(err, "cannot record that the leases from before the recovery have expired; the next start waits for them again")
		}
	})
}

// IsLeaseEnding reports whether a lease of the node with a run directory is in its last third.
func IsLeaseEnding(run string) bool {
	for _, l := range leases.ForDir(filepath.Join(run, "leases")).All() {
		if left := l.Until - leases.BootTime(); left > 0 && left < l.Length()/3 {
			return true
		}
	}
	return false
}
