// Package volumes is a node's part in volumes: it keeps their pool and the leases of their writers, and moves their data.
package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/part"
)

// poolInterval is how soon a pool is repaired that was unmounted or trimmed.
const poolInterval = time.Minute

// Pool keeps the volume pool of a node as it is configured, or says why it is not. The volumes work all the same.
type Pool struct {
	membership.Env
	Size   meta.Bytes // 0 leaves the volumes where they are
	Disk   *reserve.Monitor
	Hosts  *hosts.Hosts
	Events *cluster.Events

	opened   bool
	mu       sync.Mutex
	warnings map[string]string // by the reason of their event
}

// Open mounts the pool and migrates the volumes. It precedes the store, so that a manager does not lead while it
// copies. No failure keeps the node from starting.
func (v *Pool) Open(ctx context.Context) error {
	if v.opened {
		return nil
	}
	v.opened = true
	p := pool.At(v.DataDir)
	if !v.mount(ctx, p) {
		return nil
	}
	existed := p.Exists()
	if p.NeedsMigration(v.Size) {
		const reason = "warren is moving its volumes for --volume-pool"
		v.SetHealth("store", errors.New(reason))
		v.API.SetReason(reason)
		defer v.SetHealth("store", errors.New("is starting"))
		defer v.API.SetReason("warren is starting")
	}
	v.setWarning("VolumesNotMigrated", p.Migrate(ctx, v.Size, v.Log))
	if why := p.Ignored(v.Size); why != "" {
		v.setWarning("VolumePoolIgnored", errors.New(why))
	}
	if existed && !p.Exists() { // this process would report that the disk of the volumes has disappeared
		return fmt.Errorf("%w: the volume pool was removed", membership.ErrRestart)
	}
	return ctx.Err()
}

// mount reports whether the volumes are accessible.
func (v *Pool) mount(ctx context.Context, p pool.Pool) bool {
	err := p.Mount(ctx)
	if v.Disk.SetPoolError(err) {
		if h, err := v.Hosts.Local(); err == nil {
			h.VolumesChanged()
		}
	}
	return err == nil
}

// Part repairs the pool, and reports its warnings.
func (v *Pool) Part() part.Part {
	return part.Part{Name: "volume-pool", Run: part.Infallible(v.keep), Checks: v.checks}
}

// keep keeps a pool mounted, allocated and at its size.
func (v *Pool) keep(ctx context.Context) {
	p := pool.At(v.DataDir)
	if !p.Exists() {
		return
	}
	for failures := 0; ; {
		wait := poolInterval
		if v.mount(ctx, p) {
			failures = 0
			v.setWarning("VolumePoolNotReserved", cmp.Or(p.Grow(v.Size), p.CheckReserved()))
		} else {
			failures++
			wait = delay.Backoff(failures, time.Second, poolInterval)
		}
		if !delay.Sleep(ctx, wait) {
			return
		}
	}
}

// setWarning sets or clears a warning. Only its beginning is an event, since the figures in it keep changing.
func (v *Pool) setWarning(reason string, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err == nil {
		delete(v.warnings, reason)
		return
	}
	if v.warnings[reason] == "" {
		v.Log.Error(err, "the volume pool is not as configured")
		v.Events.Enqueue(host.Event{Warning: true, Reason: reason, Message: err.Error()})
	}
	meta.SetEntry(&v.warnings, reason, err.Error())
}

func (v *Pool) checks(context.Context) []rpc.Check {
	v.mu.Lock()
	defer v.mu.Unlock()
	var warnings []string
	for _, reason := range meta.SortedKeys(v.warnings) {
		warnings = append(warnings, v.warnings[reason])
	}
	if len(warnings) == 0 {
		return nil
	}
	return []rpc.Check{part.Warned("volume-pool", warnings)}
}
