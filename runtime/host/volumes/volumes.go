// Package volumes stores the data of volumes on this machine: each in a directory that exists completely, or not at all.
//
//	DATA_DIR/volumes/db-17/volume.json   the mark: the directory has the data of a volume
//	DATA_DIR/volumes/db-17/data          what tasks mount
//	DATA_DIR/volumes/kept/db-17          of a volume that was deleted, until another one takes it over
//
// Package runtime/host/volumes/custody decides what happens to these directories. Here are its disk (scan.go,
// disk.go) and the parts around it, each with its own state and lock, which a Store wires together.
//
// Failover: primary.go and follower.go copy the data by the rules of package standby, rounds.go seals the last copy,
// and install in custody/own.go makes that the data of the volume.
package volumes

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

// ErrLost is returned for a volume whose data has disappeared.
var ErrLost = custody.ErrLost

// Store implements host.Volumes.
type Store struct {
	// RetryWithRoom, if set, runs the removal of a volume, and repeats it with some room if the disk is full.
	RetryWithRoom func(work func() error) error
	// Warn reports an event about a volume.
	Warn func(volume, reason, message string)
	// PoolOff keeps new data out of the pool.
	PoolOff bool
	// WriteAlarm, if set, returns a function after whose call the next write to a directory's disk notifies a channel.
	WriteAlarm func(alarm chan<- struct{}) (arm func(dir string))

	env       *env
	custodian *custodian
	keeper    *poolKeeper
	damage    *damageLog
	meter     *meter
	baselines *baselines
	capturer  *capturer
	mover     *mover
	converter *converter
	standbys  *standbys
	merging   byVolume[sync.Mutex] // held while an upload is compared or merged

	// Metrics and the watch read these without a lock, whose holder may hang with the disk.
	changed atomic.Pointer[func()]
	sizes   atomic.Pointer[map[string]host.VolumeState]
	present atomic.Pointer[[]string] // the IDs of the volumes whose data was here
}

var _ host.Volumes = (*Store)(nil)

// Open returns the store of the node with this data directory.
func Open(dataDir string, log logr.Logger) *Store {
	k := &Store{Warn: func(_, _, _ string) {}}
	k.present.Store(new([]string))
	e := &env{folders: foldersOf(dataDir), log: log, notify: k.Notify}
	e.warn = func(volume, reason, message string) { k.Warn(volume, reason, message) }
	k.env, k.damage, k.baselines = e, &damageLog{env: e}, &baselines{env: e}
	k.keeper = newPoolKeeper(e, &k.PoolOff, k.sweep)
	k.meter = &meter{env: e, damage: k.damage}
	k.capturer = &capturer{env: e, damage: k.damage, baselines: k.baselines}
	own := &primaries{env: e, keeper: k.keeper, damage: k.damage}
	k.custodian = &custodian{env: e, keeper: k.keeper, damage: k.damage, meter: k.meter, primaries: own, retryWithRoom: k.retryWithRoom}
	k.standbys = &standbys{primaries: own, custodian: k.custodian}
	k.mover = &mover{env: e, custodian: k.custodian, capturer: k.capturer, damage: k.damage, hasSource: make(chan struct{})}
	k.converter = &converter{env: e, custodian: k.custodian, keeper: k.keeper}
	e.keepIndexesOnDisk()
	go k.sweep()
	return k
}

func (k *Store) retryWithRoom(work func() error, failure error) error {
	if failure == nil || k.RetryWithRoom == nil {
		return failure
	}
	return k.RetryWithRoom(work)
}

// sweep completes interrupted removals.
func (k *Store) sweep() {
	k.baselines.adopt()
	if err := k.env.removeGone(); err != nil {
		k.env.log.Error(err, "cannot remove the data of a deleted volume")
	}
}

// OnChange sets the function that is called when the result of ReconcileVolumes has changed. It must return at once.
func (k *Store) OnChange(changed func()) { k.changed.Store(&changed) }

// Notify calls the function that was given to OnChange.
func (k *Store) Notify() {
	if changed := k.changed.Load(); changed != nil {
		(*changed)()
	}
}

// Provide returns the directory with the data of a volume for a task that is about to start. If the volume has never had data, it creates the
// directory, and calls fill for its initial content.
func (k *Store) Provide(v host.Volume, fill func(dir string) error) (string, error) {
	return k.custodian.provide(v, fill)
}

// ReconcileVolumes implements host.Volumes.
func (k *Store) ReconcileVolumes(_ context.Context, all []host.Volume) []host.VolumeState {
	before := k.env.views.byID.Load()
	k.env.views.set(all)
	k.env.dropRestoresOfDeparted(before)
	k.standbys.updateFollowers(all)
	k.converter.stopUnwanted()
	k.keeper.promiseSizes(all)
	k.damage.noteRepairs() // also without a volume, or the next one to arrive would count as damaged
	out, sizes, present := make([]host.VolumeState, len(all)), map[string]host.VolumeState{}, []string(nil)
	for i, v := range all {
		out[i] = k.reconcile(v)
		if out[i].Made {
			present = append(present, v.ID())
		}
		if out[i].Measured {
			sizes[v.Name] = out[i]
		}
	}
	k.sizes.Store(&sizes)
	k.present.Store(&present)
	k.baselines.expire(present)
	return out
}

func (k *Store) reconcile(v host.Volume) (s host.VolumeState) {
	goal := custody.GoalOf(v)
	if goal != custody.Receive {
		k.mover.stop(v.ID())
	}
	if goal != custody.Clear {
		k.custodian.volumes.get(v.ID()).clearing.forget()
	}
	if goal == custody.Retire {
		return k.custodian.startRetire(v)
	}
	s.Conversion, s.Step = k.converter.reconcile(v)
	switch {
	case goal != custody.Hold && goal != custody.Replace:
		return k.custodian.withDiverged(v.ID(), k.reconcileCopy(goal, v))
	case isConversionStep(v):
	case goal == custody.Replace:
		s.Step = k.custodian.startStep(v).Step
	default: // a step that only holds the tasks back is done
		s.Step.Turn = v.Step.Turn
	}
	if s.Step.Turn != v.Step.Turn {
		return host.VolumeState{}
	}
	k.reconcileData(v, &s)
	return s
}

// reconcileCopy does what is asked of a node that does not have the data of a volume.
func (k *Store) reconcileCopy(goal custody.Goal, v host.Volume) host.VolumeState {
	if id := v.ID(); !mayExist(k.env.find(id)) && !k.keeper.hides(id) {
		k.damage.settle(id)
	}
	switch goal { //nolint:exhaustive // the others are for the node with the data
	case custody.Follow:
		return k.standbys.follow(v)
	case custody.Clear:
		return k.custodian.startClear(v)
	}
	return k.mover.fetch(v)
}

// reconcileData does what is asked of the node that has the data of a volume, and adds the state of that to s.
func (k *Store) reconcileData(v host.Volume, s *host.VolumeState) {
	r := k.custodian.hold(v)
	k.damage.noteReadError(v.ID(), r.Err)
	s.Made, s.Still, s.Problem = r.State.Made, r.State.Still, r.State.Problem
	s.Path, s.Damage = filepath.Join(r.Own.Path, contentDir), k.damage.reconcile(v)
	if s.Made || k.standbys.reportsRestore(v) {
		s.Standby = k.standbys.reportPrimary(v)
	}
	if !s.Made {
		return
	}
	s.Storage = k.env.storageOf(s.Path)
	if r.Own.Mark.OwnDisk {
		s.Storage = v1.StorageOwnDisk
	}
	var err error
	if s.Enforced, err = setLimit(s.Path, v.Size); err != nil {
		k.env.warnNotEnforced(err)
	}
	k.meter.measure(v.ID(), v.Size, s)
}

// Sizes returns the states of the volumes here by name, as of the last ReconcileVolumes.
func (k *Store) Sizes() map[string]host.VolumeState {
	if sizes := k.sizes.Load(); sizes != nil {
		return *sizes
	}
	return nil
}

// KeptData implements host.Volumes.
func (k *Store) KeptData() ([]v1.KeptData, error) { return k.env.keptData() }

// RemoveKept removes kept data and its snapshots for good.
func (k *Store) RemoveKept(id string) error { return k.custodian.removeKept(id) }

// HasData reports whether the data of a volume is here, and complete.
func (k *Store) HasData(id string) (s host.DataState, err error) { return k.env.dataState(id) }

// SetSource sets how to reach the data of other nodes. Before that none is fetched.
func (k *Store) SetSource(s Source) { k.mover.setSource(s) }

// Send sends what has changed in a volume to the other end of conn, since that last received it.
func (k *Store) Send(ctx context.Context, v host.Volume, conn io.ReadWriter) error {
	return k.mover.send(ctx, v, conn)
}

// PoolState returns the state of the automatic pool. It does not touch the disk.
func (k *Store) PoolState() PoolState { return k.keeper.state() }

// KeepPool keeps the automatic pool mounted and large enough, and removes it when it is empty, until the context ends.
// It calls changed after PoolState has changed.
func (k *Store) KeepPool(ctx context.Context, changed func()) {
	written, arm := make(chan struct{}, 1), func(string) {}
	if k.WriteAlarm != nil {
		arm = k.WriteAlarm(written)
	}
	k.keeper.keep(ctx, changed, arm, written)
}

// FreeBaselines gives back the space that only serves to make copies cheaper, if it is on the disk of a directory.
func (k *Store) FreeBaselines(disk string) { k.env.freeBaselines(disk) }

// SetPeers enables standbys until ctx ends.
func (k *Store) SetPeers(ctx context.Context, p Peers) {
	k.standbys.peers.Store(&peers{p, ctx})
	k.Notify()
}

// Serve answers another node, which has proved its name, until the connection ends.
func (k *Store) Serve(ctx context.Context, node string, conn net.Conn) {
	k.standbys.serve(ctx, node, conn)
}

// AdmitWriter is called before a writer of a volume starts. It reports whether that needs a lease.
func (k *Store) AdmitWriter(ctx context.Context, v host.Volume) (leased bool, err error) {
	return k.standbys.admitWriter(ctx, v)
}

// NeedsLease reports whether the writers of a volume need a lease. If not, theirs is lifted for good.
func (k *Store) NeedsLease(id string) bool { return k.standbys.needsLease(id) }

// ConfirmWriter is GrantWriter for a caller that takes leases of v1.StandbyLease, whatever the volume asks for.
func (k *Store) ConfirmWriter(ctx context.Context, id string) error {
	_, err := k.standbys.confirmWriter(ctx, id, false)
	return err
}

// GrantWriter returns the length of a lease that a writer of a volume may have, if that began before the call.
func (k *Store) GrantWriter(ctx context.Context, id string) (time.Duration, error) {
	return k.standbys.confirmWriter(ctx, id, true)
}
