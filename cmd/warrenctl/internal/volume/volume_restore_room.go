package volume

import (
	"errors"
	"fmt"
	"strings"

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

func (t transfer) run() error {
	discarded, err := t.makeRoom()
	if err != nil {
		return err
	}
	err = t.backup.send()
	switch {
	case err != nil && discarded:
		t.p.Note("volume %s has no data now, and its tasks wait; run the same command again", t.volume.Metadata.Name)
	case errors.Is(err, host.ErrNoSpace):
		return t.withWaysOut(err, t.hasCurrentData() && !t.c.Bool(discardFlag))
	}
	return err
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
	case errors.Is(err, rpc.ErrNotServed) && !mayDiscard: // an earlier release stops when its disk is full
		return false, nil
	case err != nil || room.GetShortage() == "":
		return false, err
	case !mayDiscard || room.GetObstacle() != "":
		return false, t.refuse(room)
	}
	err = t.discard(need)
	return err == nil, err
}

func (t transfer) discard(need int64) error {
	name := t.volume.Metadata.Name
	t.p.Note("verifying the backup before the current data of volume %s is discarded", name)
	if err := t.backup.verify(); err != nil {
		return ctl.WithDamageHint(fmt.Errorf("nothing was discarded: %w", err))
	}
	now, err := findTarget(t.c.Context, t.s, name, t.node, "") // verifying may have taken hours
	if err != nil {
		return err
	}
	if to := now.volume.Status.Move.To; to != "" {
		return fmt.Errorf("nothing was discarded: the volume is moving to node %s", to)
	}
	room, err := t.askRoom(need, true)
	switch {
	case err != nil:
		return err
	case room.GetShortage() != "":
		return t.refuse(room)
	case room.GetCurrent() > 0:
		t.p.Note("discarded %s of volume %s; its tasks wait for the restore", v1.Size(meta.Bytes(room.GetCurrent())), name)
	}
	return nil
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
