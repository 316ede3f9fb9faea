package volumes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

const discardFlag = "discard-current"

// transfer brings a backup to the node of a volume, where it waits as kept data.
type transfer struct {
	p *ctl.Program
	c *cli.Context
	s *client.Store
	target
	backup restorable
}

// run ends with putting the data in place.
func (t transfer) run() error {
	discarded, err := t.stage()
	if err == nil {
		err = t.put(t.p, t.c, t.s, t.backup.staged, t.backup.name)
	}
	if err != nil && discarded {
		t.noteDiscarded()
	}
	return err
}

// stage brings the backup to the node, and reports whether the current data has been discarded for it.
func (t transfer) stage() (discarded bool, err error) {
	if discarded, err = t.makeRoom(); err != nil {
		return false, err
	}
	err = t.backup.send()
	if errors.Is(err, host.ErrNoSpace) && !discarded {
		return false, t.withWaysOut(err, t.hasCurrentData() && !t.c.Bool(discardFlag))
	}
	return discarded, err
}

func (t transfer) noteDiscarded() {
	t.p.Note("%s", afterDiscard(t.volume, t.currentVolume(), t.p.Now()))
}

// currentVolume reads the volume again, also after an interrupt. It returns nil if it cannot.
func (t transfer) currentVolume() *v1.Volume {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.c.Context), ctl.NodeTimeout)
	defer cancel()
	o, _ := t.s.Get(ctx, t.volume.Key())
	v, _ := o.(*v1.Volume)
	return v
}

// afterDiscard says what has become of a volume whose data was discarded for a restore that has not finished. The
// transfer may have taken hours, in which others can have promoted its standby or restored it.
func afterDiscard(was, is *v1.Volume, now time.Time) string {
	name, at := was.Metadata.Name, was.Status.Node
	unknown := fmt.Sprintf("the data of volume %s on node %s was discarded; before you run this again, see what the volume has now: "+
		"warrenctl why volume/%[1]s", name, at)
	if is == nil || is.Metadata.UID != was.Metadata.UID {
		return unknown
	}
	st := &is.Status
	switch {
	case st.Step.Turn != 0, st.Move.To != "", !v1.DataMissing(is) && st.Node == at:
		return unknown
	case st.Node != at:
		return fmt.Sprintf("volume %s has gone to node %s in the meantime; the same command would now replace the data there", name, st.Node)
	}
	text := fmt.Sprintf("volume %s has no data now, and its tasks wait; run the same command again", name)
	if _, hasCopy := st.Standby.CopyTime(now); hasCopy {
		text += fmt.Sprintf(", or return to the last copy on its standby, node %s: warrenctl volume promote %s", st.Standby.Node, name)
	}
	return text
}

func (t target) hasCurrentData() bool { return t.volume.Status.Made && !v1.DataMissing(t.volume) }

func (t transfer) askRoom(bytes int64, discard bool) (*rpc.RestoreRoomResponse, error) {
	return t.s.Host.RestoreRoom(client.WithNode(t.c.Context, t.node), &rpc.RestoreRoomRequest{
		Data: v1.DataID(t.volume.Metadata.Name, t.volume.Metadata.UID), Staged: t.backup.staged,
		Bytes: bytes, Discard: discard,
	})
}

// makeRoom refuses a backup that does not fit, unless the user gives up the current data for it.
func (t transfer) makeRoom() (discarded bool, err error) {
	mayDiscard := t.c.Bool(discardFlag)
	if t.backup.slowSize && !mayDiscard { // it is probably as large as the volume
		if room, _ := t.askRoom(int64(t.volume.Status.Used), false); room.GetShortage() == "" {
			return false, nil
		}
	}
	size, err := t.backup.size()
	if err != nil {
		return false, ctl.WithDamageHint(err)
	}
	need := size.Bytes // refuse only what cannot fit
	if mayDiscard {
		need = size.DiskSpace() // and discard only for what must
	}
	room, err := t.askRoom(need, false)
	switch {
	case err != nil || room.GetShortage() == "":
		return false, err
	case !mayDiscard || room.GetObstacle() != "":
		return false, t.refuse(room)
	}
	return t.discard(need)
}

// checkDiscard returns an error if the volume is not at rest.
func (t target) checkDiscard() error {
	if to := t.volume.Status.Move.To; to != "" {
		return fmt.Errorf("nothing was discarded: the volume is moving to node %s", to)
	}
	return nil
}

func (t transfer) discard(need int64) (discarded bool, _ error) {
	name := t.volume.Metadata.Name
	if err := t.checkDiscard(); err != nil {
		return false, err
	}
	t.p.Note("verifying the backup before the current data of volume %s is discarded", name)
	if err := t.backup.verify(); err != nil {
		return false, ctl.WithDamageHint(fmt.Errorf("nothing was discarded: %w", err))
	}
	now, err := findTarget(t.c.Context, t.s, name, t.node, "") // verifying may have taken hours
	if err == nil {
		err = now.checkDiscard()
	}
	if err != nil {
		return false, err
	}
	room, err := t.askRoom(need, true)
	switch {
	case errors.Is(err, host.ErrNotPossible):
		return false, fmt.Errorf("nothing was discarded: %w", err)
	case err != nil:
		t.p.Note("node %s may have discarded the data all the same: warrenctl why volume/%s", t.node, name)
		return false, err
	case room.GetShortage() != "":
		return false, t.refuse(room)
	case room.GetCurrent() > 0:
		t.p.Note("discarded %s of volume %s; its tasks wait for the restore", v1.Size(meta.Bytes(room.GetCurrent())), name)
	}
	return room.GetCurrent() > 0, nil
}

func (t transfer) refuse(room *rpc.RestoreRoomResponse) error {
	err := fmt.Errorf("node %s: %s", t.node, room.GetShortage())
	if room.GetObstacle() != "" && t.hasCurrentData() {
		err = fmt.Errorf("%w; --%s does not help: %s", err, discardFlag, room.GetObstacle())
	}
	return t.withWaysOut(err, room.GetObstacle() == "")
}

func (t transfer) withWaysOut(err error, discardHelps bool) error {
	name := t.volume.Metadata.Name
	var ways []string
	if discardHelps {
		ways = append(ways, "--"+discardFlag+", which verifies the backup and then deletes the current data for good")
	}
	ways = append(ways, "free some space: warrenctl volume snapshots "+name+", warrenctl volume kept")
	switch {
	case len(t.site.nodes) == 1:
	case t.hasCurrentData():
		ways = append(ways, "use a node with more room: warrenctl volume move "+name+" --to NODE")
	default:
		ways = append(ways, "use a node with more room: --node NAME")
	}
	return ctl.WithHint(err, "%s", strings.Join(ways, "; or "))
}
