package volumes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func volumeAdoptCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "adopt", Usage: "assign kept data to a volume; its current data becomes a snapshot", ArgsUsage: "VOLUME DATA [VOLUME DATA]...",
		Action: p.Action(adoptKept),
		Description: "DATA is a name that warrenctl volume kept lists. The volume is created if it does not exist.\n" +
			"Name all volumes that a task writes together in one command.\n" +
			"To go on with a damaged volume as it is, give the name of its own data, which warrenctl why shows.",
		Flags: []cli.Flag{&cli.StringFlag{Name: "node", Usage: "`NAME` of the node, if several keep data of this name"},
			aloneFlag(), ctl.TimeoutFlag(untilReplaced)},
	}
}

// adoption is kept data for a volume.
type adoption struct {
	target
	name, data string
}

func adoptKept(p *ctl.Program, c *cli.Context) error {
	all, err := parseAdoptions(c.Args().Slice())
	if err != nil {
		return err
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	for i, a := range all {
		k, err := x.findAdoptable(a.name, a.data, c.String("node"))
		if err != nil {
			return err
		}
		if k.Form == v1.KeptSnapshots {
			return ctl.WithHint(fmt.Errorf("node %s has only snapshots of %s", k.Node, a.data), "warrenctl volume snapshots %s --node %s",
				k.Volume, k.Node)
		}
		t := target{site: x, volume: resource.Named(x.volumes, a.name), node: k.Node}
		t.dataTime = cmp.Or(k.Since, p.Now()) // damaged data is the volume's own
		if t.exists = t.volume != nil; !t.exists {
			t.volume = x.newVolume(a.name)
		}
		all[i].target = t
	}
	if err := checkWholeSets(all); err != nil && !c.Bool(aloneName) {
		return err
	}
	if err := adopt(p, c, s, all); err != nil {
		return err
	}
	for _, a := range all {
		a.noteWishedNode(p)
		p.Printf("volume/%s has the data of %s\n", a.name, a.data)
	}
	return nil
}

func parseAdoptions(args []string) (all []adoption, err error) {
	for len(args) > 0 || len(all) == 0 {
		pair := args[:min(2, len(args))]
		name, data, err := parseVolumeArg(pair)
		if err != nil {
			return nil, err
		}
		if data == "" {
			return nil, ctl.WithHint(ctl.Usagef("missing name of the kept data for volume %q", name), "warrenctl volume kept")
		}
		all, args = append(all, adoption{name: name, data: data}), args[len(pair):]
	}
	return all, nil
}

// findAdoptable returns the kept data with an ID, or the volume's own data if that is damaged.
func (x Site) findAdoptable(volume, id, node string) (keptRow, error) {
	if v := resource.Named(x.volumes, volume); v != nil && id == v1.DataID(volume, v.Metadata.UID) {
		isDamaged := v.Status.Conditions.Find(v1.ConditionDiskFault).Reason == v1.ReasonDamaged
		if isDamaged && (node == "" || node == v.Status.Node) {
			return keptRow{ID: id, Volume: volume, Node: v.Status.Node}, nil
		}
	}
	found, err := x.findKept(id, node)
	if err != nil {
		return keptRow{}, err
	}
	return found[0], nil
}

// checkWholeSets refuses to give a volume data of another moment than a volume has that belongs with it.
func checkWholeSets(all []adoption) error {
	for _, a := range all {
		if a.data == v1.DataID(a.name, a.volume.Metadata.UID) {
			continue
		}
		for _, other := range a.companions(nil) {
			isNamed := slices.ContainsFunc(all, func(a adoption) bool { return a.name == other })
			if !isNamed && (target{volume: resource.Named(a.site.volumes, other)}).hasCurrentData() {
				return ctl.WithHint(fmt.Errorf("volume %s belongs with volume %s, which would keep its present data", a.name, other),
					"warrenctl volume adopt %s %s %s DATA, with a name from warrenctl volume kept; or add --%s", a.name, a.data, other, aloneName)
			}
		}
	}
	return nil
}

func adopt(p *ctl.Program, c *cli.Context, s *client.Store, all []adoption) error {
	var set []*v1.VolumeOperation
	var writes []store.Op
	for _, a := range all {
		op, with := a.operation(a.data, "")
		set, writes = append(set, op), append(writes, with...)
	}
	if len(set) > 1 {
		return replaceTogether(p, c, s, "adopt", set, writes)
	}
	if err := replaceData(p, c.Context, s, ctl.TimeoutOf(c), set[0], writes...); err != nil {
		return fmt.Errorf("volume adopt %s: %w", all[0].name, err)
	}
	return nil
}
