package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/volume/pool"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/server"
)

// poolInterval is how soon a pool is repaired that was unmounted or trimmed.
const poolInterval = time.Minute

// ParseVolumePool returns Config.VolumePool for a size, "off" or "".
func ParseVolumePool(text string) (meta.Bytes, error) { return pool.ParseSize(text) }

// PrepareVolumePool applies cfg.VolumePool to a node that does not run.
func PrepareVolumePool(ctx context.Context, cfg Config) error {
	if cfg.VolumePool == 0 {
		return nil
	}
	lock, err := membership.LockDir(cfg.DataDir, 0o700)
	if err != nil {
		return err
	}
	defer lock.Close()
	return pool.At(cfg.DataDir).Prepare(ctx, cfg.VolumePool, cfg.Log)
}

// UnmountedVolumePool returns the image of a pool whose volumes cannot be listed now, or "".
func UnmountedVolumePool(data string) string {
	if p := pool.At(data); p.Exists() && !p.Readable() {
		return p.Image()
	}
	return ""
}

// poolState says why the pool is not as configured. The volumes work all the same.
type poolState struct {
	opened bool

	mu       sync.Mutex
	warnings map[string]string // by the reason of their event
}

// openPool mounts the pool and migrates the volumes. It precedes the store, so that a manager does not lead while it
// copies. No failure keeps the node from starting.
func (n *node) openPool(ctx context.Context) error {
	if n.pool.opened {
		return nil
	}
	n.pool.opened = true
	p := pool.At(n.DataDir)
	if !n.mountPool(ctx, p) {
		return nil
	}
	existed := p.Exists()
	if p.NeedsMigration(n.VolumePool) {
		const reason = "warren is moving its volumes for --volume-pool"
		n.health.set("store", errors.New(reason))
		n.apiStore.SetReason(reason)
		defer n.health.set("store", errors.New("is starting"))
		defer n.apiStore.SetReason("warren is starting")
	}
	n.setPoolWarning("VolumesNotMigrated", p.Migrate(ctx, n.VolumePool, n.Log))
	if why := p.Ignored(n.VolumePool); why != "" {
		n.setPoolWarning("VolumePoolIgnored", errors.New(why))
	}
	if existed && !p.Exists() { // this process would report that the disk of the volumes has disappeared
		return fmt.Errorf("%w: the volume pool was removed", errRestart)
	}
	return ctx.Err()
}

// mountPool reports whether the volumes are accessible.
func (n *node) mountPool(ctx context.Context, p pool.Pool) bool {
	err := p.Mount(ctx)
	if n.disk.SetPoolError(err) {
		if h, err := n.hosts.Local(); err == nil {
			h.VolumesChanged()
		}
	}
	return err == nil
}

func (n *node) poolPart() part {
	return part{name: "volume-pool", run: loop(n.keepPool), checks: n.checkPool}
}

// keepPool keeps a pool mounted, allocated and at its size.
func (n *node) keepPool(ctx context.Context) {
	p := pool.At(n.DataDir)
	if !p.Exists() {
		return
	}
	for failures := 0; ; {
		wait := poolInterval
		if n.mountPool(ctx, p) {
			failures = 0
			n.setPoolWarning("VolumePoolNotReserved", p.Grow(n.VolumePool))
		} else {
			failures++
			wait = delay.Backoff(failures, time.Second, poolInterval)
		}
		if !delay.Sleep(ctx, wait) {
			return
		}
	}
}

// setPoolWarning sets or clears a warning. Only its beginning is an event, since the figures in it keep changing.
func (n *node) setPoolWarning(reason string, err error) {
	n.pool.mu.Lock()
	defer n.pool.mu.Unlock()
	if err == nil {
		delete(n.pool.warnings, reason)
		return
	}
	if n.pool.warnings[reason] == "" {
		n.Log.Error(err, "the volume pool is not as configured")
		n.events.enqueue(host.Event{Warning: true, Reason: reason, Message: err.Error()})
	}
	n.pool.warnings[reason] = err.Error()
}

func (n *node) checkPool(context.Context) []server.Check {
	n.pool.mu.Lock()
	defer n.pool.mu.Unlock()
	var warnings []string
	for _, reason := range meta.SortedKeys(n.pool.warnings) {
		warnings = append(warnings, n.pool.warnings[reason])
	}
	if len(warnings) == 0 {
		return nil
	}
	return []server.Check{warned("volume-pool", warnings)}
}
