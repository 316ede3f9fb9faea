package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/internal/volume/blocks"
	"warren.io/warren/runtime/internal/volume/fsxattr"
	"warren.io/warren/runtime/internal/volume/standby"
	"warren.io/warren/runtime/mirror"
)

// The copy of a standby lies where that of a move does, in volumes/.coming-db-17, and takes the place of the data in
// the same way: it is sealed with a mark, and renamed once the node hears that it has the volume.

// errNoCopy is the error for a standby that is to take over without a whole copy.
var errNoCopy = errors.New("the standby has no whole copy")

// copyLabel is stored with a whole copy.
type copyLabel struct {
	turn int64 // of the standby
	time time.Time
}

func (l copyLabel) String() string { return fmt.Sprintf("%d %d", l.turn, l.time.Unix()) }

func (k *Store) copyDir(id string) string { return k.find(incomingPrefix + id) }

func (k *Store) replica(id string) blocks.Replica {
	top := k.copyDir(id)
	return blocks.Replica{
		Dir: filepath.Join(top, contentDir), Notes: filepath.Join(top, notesDir),
		Reserve: func(n int64) error {
			if err := k.checkSpaceFreeing(n, top); !errors.Is(err, host.ErrNoSpace) {
				return err
			}
			return fmt.Errorf("%w on the disk of the standby", host.ErrNoSpace) // figures would change the status all the time
		},
	}
}

// wholeCopy returns the label of a standby's copy, if that is whole.
func (k *Store) wholeCopy(id string) (l copyLabel, ok bool) {
	state, err := k.replica(id).State()
	if err != nil || !state.Whole {
		return l, false
	}
	var seconds int64
	if _, err := fmt.Sscan(state.Label, &l.turn, &seconds); err != nil {
		return l, false // that of a move
	}
	l.time = time.Unix(seconds, 0)
	return l, true
}

// copyOnDisk returns the fields Time and Sealed of a standby.Follower.
func (k *Store) copyOnDisk(id string) (at time.Time, sealed int64) {
	label, _ := k.wholeCopy(id)
	return label.time, max(arrivalTurn(k.copyDir(id)), arrivalTurn(k.find(id)))
}

// prepareStandby makes the directory of the copy ready for a round. It writes nothing if the last round has left it so.
func (k *Store) prepareStandby(ctx context.Context, v host.Volume, x *volume) error {
	if err := ctx.Err(); err != nil { // this node may have got the volume while the round waited for the lock
		return err
	}
	if k.isInBrokenPool(v.ID()) {
		return k.preparePlainCopy(v)
	}
	own := k.find(v.ID())
	if readMark(own).Step > v.Standby.Turn {
		return errors.New("the node has restored the volume since it became its standby")
	}
	var kept string
	if v.Move != host.MovePromote { // which asks for whatever the node has
		var err error
		if kept, err = k.keepDiverged(ctx, v, x); err != nil {
			return err
		}
	}
	if mayExist(own) {
		return k.demote(ctx, v, x)
	}
	if state, _ := k.replica(v.ID()).State(); state.Whole && state.Label == "" { // a cancelled move has left it, undated
		if err := k.replica(v.ID()).Forget(); err != nil {
			return err
		}
	}
	if top := k.copyDir(v.ID()); mayExist(filepath.Join(top, contentDir)) && !mayExist(filepath.Join(top, markFile)) {
		return nil
	}
	if k.inPool(kept) && !mayExist(k.copyDir(v.ID())) { // there the two share their blocks
		if err := makeDir(k.beside(kept, incomingPrefix+v.ID())); err != nil {
			return err
		}
	}
	if err := k.prepareCopy(v); err != nil {
		return err
	}
	damage, _ := k.readDamage(filepath.Base(kept)) // the copy would share the bad sectors
	if _, whole := k.wholeCopy(v.ID()); kept != "" && !whole && damage.Sign == "" {
		k.seedCopy(ctx, filepath.Join(kept, contentDir), k.replica(v.ID()).Dir)
	}
	return nil
}

// preparePlainCopy is prepareStandby while the pool is broken. The pool may hide data from when the node had the
// volume, unless there is a whole copy of this turn: its round would have put that data aside.
func (k *Store) preparePlainCopy(v host.Volume) error {
	label, whole := k.wholeCopy(v.ID())
	if !whole || label.turn != v.Standby.Turn || k.copyPredatesFailover(v) {
		return errors.New(k.PoolState().Fault)
	}
	if isSealed := mayExist(filepath.Join(k.copyDir(v.ID()), markFile)); isSealed {
		return k.prepareCopy(v)
	}
	return nil
}

// demote makes the data that the node has handed over the first copy of a standby.
func (k *Store) demote(ctx context.Context, v host.Volume, x *volume) error {
	own := k.find(v.ID())
	label := copyLabel{turn: v.Standby.Turn, time: readMark(own).Made}
	if still, err := os.Stat(filepath.Join(k.dir, frozenPrefix+v.ID())); err == nil {
		label.time = still.ModTime()
	}
	if err := errors.Join(k.check(own), k.release(ctx, v.ID(), x)); err != nil {
		return err
	}
	if err := k.prepareCopy(v); err != nil {
		return err
	}
	return k.replica(v.ID()).Adopt(context.WithoutCancel(ctx), label.String())
}

// seedCopy starts a copy from similar data on this node, which saves the link most of the volume.
func (k *Store) seedCopy(ctx context.Context, from, to string) {
	ctx, cancel, progress := watchSpace(ctx, to, nil)
	defer cancel(nil)
	if !mirror.CanReflink(from, filepath.Dir(to)) && checkRoomForCopy(from, to) != nil {
		return
	}
	limitCopyOnWrite(to)
	if _, err := mirror.Pass(ctx, from, to, mirror.Options{Progress: progress}); err != nil {
		k.log.Info("the standby fetches data that it cannot copy locally", "cause", err.Error())
	}
}

// limitCopyOnWrite keeps XFS from setting aside 128 KiB for each write to a shared block in the new files of a directory.
// The scattered changes of a database would take many times their size.
func limitCopyOnWrite(dir string) {
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close()
	if a, err := fsxattr.Get(f); err == nil {
		a.Flags, a.CowExtentSize = a.Flags|fsxattr.HasCowExtentSize, 4<<10
		_ = fsxattr.Set(f, a) // other file systems have no such setting
	}
}

// release ends all use of data that is no longer the volume's.
func (k *Store) release(ctx context.Context, id string, x *volume) error {
	x.cancelReads()
	k.mu.Lock()
	x.hadData, x.usage = false, usage{}
	snapshots := k.snapshots
	k.mu.Unlock()
	if snapshots == nil || !mayExist(k.path(id)) {
		return nil
	}
	return snapshots.tasks.Stop(ctx, k.path(id))
}

// hasDiverged reports whether the data that a node has of a volume that is elsewhere must not be reused or removed.
func (k *Store) hasDiverged(v host.Volume, x *volume) bool {
	own := k.find(v.ID())
	frozen, _ := k.frozenTurn(v, x) // if that is unknown, the data is kept
	arrived := arrivalTurn(own)
	viewIsOld := arrived != 0 && arrived >= v.Turn
	return mayExist(own) && !viewIsOld && standby.Diverged(v, arrived, frozen)
}

// keepDiverged turns into kept data what the node has from before a failover, and returns its directory, or "".
func (k *Store) keepDiverged(ctx context.Context, v host.Volume, x *volume) (string, error) {
	if k.hasDiverged(v, x) {
		if err := k.release(ctx, v.ID(), x); err != nil {
			return "", err
		}
		return k.keepAside(v, x, k.find(v.ID()))
	}
	if k.copyPredatesFailover(v) {
		return k.keepCopy(ctx, v, x)
	}
	return "", nil
}

// copyPredatesFailover reports whether a standby's copy is of data that the volume no longer has. It may be newer than
// the backup from which the site was restored.
func (k *Store) copyPredatesFailover(v host.Volume) bool {
	label, whole := k.wholeCopy(v.ID())
	return whole && label.turn < v.Standby.Failover
}

// copyMayHaveLostData reports whether a standby was away while a snapshot took the place of lost data.
// In the turn in which that happened, only the primary knows whether the copy is from before.
func (k *Store) copyMayHaveLostData(v host.Volume) bool {
	if v.Standby.Lost == 0 {
		return false
	}
	label, whole := k.wholeCopy(v.ID())
	return whole && label.turn <= v.Standby.Lost && label.turn < v.Standby.Turn
}

// keepCopy turns the whole copy of a standby into kept data.
func (k *Store) keepCopy(ctx context.Context, v host.Volume, x *volume) (string, error) {
	unplaced := v
	unplaced.Turn = 0 // so that a mark which a power cut leaves here is no report of a move
	if err := k.sealCopy(ctx, unplaced); err != nil {
		return "", err
	}
	mark := readMark(k.copyDir(v.ID()))
	mark.WasCopy = true
	if err := writeMark(k.copyDir(v.ID()), mark); err != nil {
		return "", err
	}
	dir, err := k.keepAside(v, x, k.copyDir(v.ID()))
	if err != nil {
		return "", err
	}
	return dir, os.RemoveAll(filepath.Join(dir, notesDir))
}

// keepAside renames data to kept data. Its name is not the volume's, so no later volume gets it without asking.
func (k *Store) keepAside(v host.Volume, x *volume, from string) (string, error) {
	k.keptMu.Lock()
	defer k.keptMu.Unlock()
	for n := max(v.Standby.Failover, 1); ; n++ {
		id := v1.DataID(v.Name+divergedSuffix, n)
		to := k.beside(from, keptDir, id)
		if osfile.Exists(k.find(keptDir, id)) || osfile.Exists(k.find(keptDir, v1.DataID(v.Name+partialSuffix, n))) {
			continue
		}
		damage := k.damageOf(v.ID())
		if err := k.rename(from, keptDir, id); err != nil {
			return "", err
		}
		if damage.Sign != "" && filepath.Base(from) == v.ID() {
			_ = k.writeDamage(id, damage) // it only reminds of the disk
		}
		x.diverged.Store(&id)
		k.Notify()
		return to, clearLimit(filepath.Join(to, contentDir))
	}
}

// withDiverged adds to a state the kept data that has not been reported yet.
func (x *volume) withDiverged(s host.VolumeState) host.VolumeState {
	if id := x.diverged.Swap(nil); id != nil {
		if s.Standby == nil {
			s.Standby = &host.StandbyState{}
		}
		s.Standby.Kept = *id
	}
	return s
}

// receiveCopy applies the changes that the primary sends, and returns the time of the copy.
func (k *Store) receiveCopy(ctx context.Context, v host.Volume, conn io.ReadWriter, memory *blocks.Memory) (time.Time, error) {
	replica, began := k.replica(v.ID()), time.Now()
	replica.Memory = memory
	replica.MayRollBack = v.Standby.MayRollBack
	round, err := replica.Receive(ctx, conn, blocks.ReceiveOptions{
		Background: v.Move != host.MoveFinish,
		Label:      func(at time.Time) string { return copyLabel{v.Standby.Turn, at}.String() },
	})
	if err == nil {
		k.log.V(1).Info("copied a volume", "volume", v.Name, "read", round.Read, "sent", round.Sent,
			"pause", round.Pause.String(), "took", time.Since(began).String())
	}
	if round.Damaged != "" {
		k.warnDamaged(v.ID(), round.Damaged, "was damaged in the copy of the standby, and is fetched again")
	}
	return round.At, err
}

// sealCopy makes a whole copy ready to replace the data.
func (k *Store) sealCopy(ctx context.Context, v host.Volume) error {
	state, err := k.replica(v.ID()).Recover(ctx)
	if err != nil {
		return err
	}
	if !state.Whole {
		return errNoCopy
	}
	mark := markContent{Volume: v.Name, UID: v.UID, Made: time.Now().UTC().Truncate(time.Second), Turn: v.Turn, Adopted: v.Adopt}
	return errors.Join(writeMark(k.copyDir(v.ID()), mark), durable.SyncDir(filepath.Dir(k.copyDir(v.ID()))))
}

// settleCopies deals with the copies of a standby before a step. One that the step asks for becomes stray data, which
// it can take. That of the volume itself is kept, since it may be newer than what is restored.
func (k *Store) settleCopies(v host.Volume, x *volume) error {
	ctx, wanted := context.Background(), v.Step.Data
	isFree := wanted == v.ID() || k.isUnknown(wanted)
	onlyCopy := !mayExist(k.find(wanted)) && !mayExist(k.find(keptDir, wanted))
	if _, whole := k.wholeCopy(wanted); whole && isFree && onlyCopy {
		name, uid := v1.ParseDataID(wanted)
		if err := k.sealCopy(ctx, host.Volume{Name: name, UID: uid}); err != nil {
			return err
		}
		if err := k.installCopy(wanted); err != nil {
			return err
		}
	}
	if _, whole := k.wholeCopy(v.ID()); whole {
		_, err := k.keepCopy(ctx, v, x)
		return err
	}
	return nil
}

// forgetStandby removes the notes about a volume of which nothing is left here.
func (k *Store) forgetStandby(id string) error {
	return errors.Join(osfile.Remove(filepath.Join(k.dir, termsPrefix+id)), osfile.Remove(filepath.Join(k.dir, outdatedPrefix+id)),
		osfile.Remove(k.damageFile(id)))
}
