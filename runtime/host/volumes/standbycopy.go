package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/host/volumes/reflink"
	"warren.io/warren/runtime/host/volumes/standby"
)

// The copy of a standby lies where that of a move does, in volumes/.coming-db-17, and takes the place of the data in
// the same way: it is sealed with a mark, and renamed once the node hears that it has the volume.

func (k *env) replica(id string) blocks.Replica {
	top := k.copyDir(id)
	return blocks.Replica{
		Dir: filepath.Join(top, contentDir), Notes: filepath.Join(top, notesDir),
		Room: func() int64 { return RoomToGrow(top) }, IsCommitted: k.isCommitted,
		Reserve: func(n int64) error {
			if err := k.checkSpaceFreeing(n, top); !errors.Is(err, host.ErrNoSpace) {
				return err
			}
			return fmt.Errorf("%w on the disk of the standby", host.ErrNoSpace) // figures would change the status all the time
		},
	}
}

// isCommitted reports whether any copy of a set has committed the round that a label is of.
func (k *env) isCommitted(text string) (bool, error) {
	label, round := parseLabel(text)
	var unknown error
	for id := range strings.SplitSeq(label.Members, ",") {
		state, err := k.replica(id).State()
		if _, last := parseLabel(state.Label); last == round && round != 0 {
			return true, nil
		}
		unknown = cmp.Or(unknown, err)
	}
	return false, unknown
}

// copyOnDisk returns what a standby.Follower has on disk.
func (k *env) copyOnDisk(id string) standby.Result {
	h := k.scan(id)
	return standby.Result{Time: h.Label.Time, Set: h.Label.Set, Sealed: h.Sealed()}
}

// seedCopy starts a copy from similar data on this node, which saves the link most of the volume.
func (k *env) seedCopy(ctx context.Context, from, to string) {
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
	if a, err := reflink.GetAttributes(f); err == nil {
		a.Flags, a.CowExtentSize = a.Flags|reflink.HasCowExtentSize, 4<<10
		_ = reflink.SetAttributes(f, a) // other file systems have no such setting
	}
}

// setRound is what the copies of a set share in one round. It is zero for a copy that is fetched alone.
type setRound struct {
	number    int64
	set       int64  // as in custody.Label
	members   string // the same
	agreement *blocks.Agreement
}

// receiveCopy applies the changes that the primary sends, and returns the time of the copy.
func (k *env) receiveCopy(ctx context.Context, v host.Volume, conn io.ReadWriter, memory *blocks.Memory, with setRound) (time.Time, error) {
	replica, began := k.replica(v.ID()), time.Now()
	replica.Memory = memory
	round, err := replica.Receive(ctx, conn, blocks.ReceiveOptions{
		Background: v.Move != host.MoveFinish,
		Agreement:  with.agreement,
		Relabel:    with.agreement != nil && with.set != k.labelOf(v.ID()).Set,
		Label: func(at time.Time) string {
			return labelText(custody.Label{Turn: v.Standby.Turn, Time: at, Set: with.set, Members: with.members}, with.number)
		},
	})
	if err == nil {
		k.log.V(1).Info("copied a volume", "volume", v.Name, "read", round.Read, "sent", round.Sent,
			"pause", round.Pause.String(), "took", time.Since(began).String())
	}
	if round.Damaged != "" {
		k.warn(v.Name, "DataDamaged", fmt.Sprintf("the disk may be failing: %.200q was damaged in the copy of the standby, "+
			"and is fetched again", round.Damaged))
	}
	return round.At, err
}
