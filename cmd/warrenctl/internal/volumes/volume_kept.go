package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func volumeKeptCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "kept", Usage: "list the data on the nodes that no volume uses", Action: p.Action(listKept),
		Description: "A new volume of the same name gets back the data of a deleted one. Stray data, which a recovery left without its volume,\n" +
			"has to be adopted. To delete any of it: warrenctl volume rm --kept DATA.",
		Flags: []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "json, yaml or name"}},
	}
}

func volumeResetCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "reset", Usage: "start a volume empty; its current data becomes a snapshot", ArgsUsage: "VOLUME", Action: p.Action(resetVolume),
		Description: "Tasks that use the volume are stopped, and then started as with a new volume. This also works when the data is lost, or\n" +
			"when the volume waits for kept data, which then stays where it is.",
		Flags: []cli.Flag{dataNodeFlag(), ctl.TimeoutFlag(untilReplaced)},
	}
}

// keptRow is kept data as it is printed.
type keptRow struct {
	ID     string      `json:"id"`
	Volume string      `json:"volume"`
	Node   string      `json:"node"`
	Since  time.Time   `json:"since"`
	Form   v1.KeptForm `json:"form,omitempty"`
}

var keptForms = map[v1.KeptForm]string{"": "kept data", v1.KeptStray: "stray data", v1.KeptSnapshots: "only snapshots"}

func (x Site) kept() []keptRow {
	all := []keptRow{}
	for _, k := range v1.AllKept(x.nodes, x.volumes) {
		volume, _ := v1.ParseDataID(k.ID)
		all = append(all, keptRow{k.ID, volume, k.Node.Metadata.Name, k.Since, k.Form})
	}
	slices.SortStableFunc(all, func(a, b keptRow) int { return cmp.Or(cmp.Compare(a.Volume, b.Volume), a.Since.Compare(b.Since)) })
	return all
}

// findKept returns the kept data with an ID, followed by the snapshots that it has left on other nodes; on one node if that is named.
func (x Site) findKept(id, node string) ([]keptRow, error) {
	var data, snapshots []keptRow
	for _, k := range x.kept() {
		switch {
		case k.ID != id || node != "" && k.Node != node:
		case k.Form == v1.KeptSnapshots:
			snapshots = append(snapshots, k)
		default:
			data = append(data, k)
		}
	}
	switch {
	case len(data)+len(snapshots) == 0:
		return nil, ctl.WithHint(fmt.Errorf("kept data %q: %w", id, store.ErrNotFound), "warrenctl volume kept")
	case len(data) > 1:
		return nil, ctl.Usagef("nodes %s all have kept data %s; choose one with --node", ctl.CommaList(data, func(k keptRow) string { return k.Node }),
			id)
	}
	return append(data, snapshots...), nil
}

// dialSite connects and reads the nodes and volumes. Unlike p.client it does not send calls to the node of --node.
func dialSite(p *ctl.Program, c *cli.Context) (*client.Store, Site, error) {
	s, err := p.Dial(p.ReadClientFlags(c))
	if err != nil {
		return nil, Site{}, err
	}
	x, err := ReadSite(c.Context, s)
	return s, x, err
}

func listKept(p *ctl.Program, c *cli.Context) error {
	form := c.String("output")
	switch {
	case !slices.Contains([]string{"", "json", "yaml", "name"}, form):
		return ctl.Usagef("unknown output %q for kept data; use json, yaml or name", form)
	case c.NArg() > 0:
		return ctl.Usagef("unexpected argument %q: this lists all kept data", c.Args().First())
	}
	_, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	all, rows := x.kept(), printer.Table{{"DATA", "VOLUME", "NODE", "AGE", "WHAT"}}
	for _, k := range all {
		rows = append(rows, []string{k.ID, k.Volume, k.Node, v1.Age(k.Since, time.Now()), keptForms[k.Form]})
	}
	switch {
	case form == "name":
		for _, k := range all {
			p.Printf("%s\n", k.ID)
		}
	case form != "":
		return printer.Document(p, form, all)
	case len(all) == 0:
		p.Note("no node keeps data of deleted volumes")
	default:
		rows.Print(p.Out)
	}
	return nil
}

// removeKept deletes kept data. It looks up all of it first, so that a typing error deletes nothing.
func removeKept(p *ctl.Program, c *cli.Context) error {
	if !c.Args().Present() {
		return ctl.WithHint(ctl.Usagef("missing name of the kept data"), "warrenctl volume kept")
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	var all []keptRow
	for _, id := range c.Args().Slice() {
		found, err := x.findKept(id, c.String("node"))
		if err != nil {
			return err
		}
		if !slices.Contains(all, found[0]) { // volume kept lists a name once for each node
			all = append(all, found...)
		}
	}
	for _, k := range all {
		if err := s.Host.RemoveKept(client.WithNode(c.Context, k.Node), k.ID); err != nil {
			return fmt.Errorf("remove kept data %s on node %s: %w", k.ID, k.Node, err)
		}
		if k.Form == v1.KeptSnapshots {
			p.Printf("snapshots of %s removed from node %s\n", k.ID, k.Node)
		} else {
			p.Printf("kept data %s removed from node %s\n", k.ID, k.Node)
		}
	}
	for _, k := range x.kept() {
		if k.Form == v1.KeptSnapshots && !slices.Contains(all, k) && slices.ContainsFunc(all, func(gone keptRow) bool { return gone.Volume == k.Volume }) {
			p.Note("node %s still has snapshots of a volume %s: warrenctl volume rm --kept %s --node %[1]s", k.Node, k.Volume, k.ID)
		}
	}
	return nil
}

func onlyVolumeArg(c *cli.Context) (string, error) {
	name, more, err := parseVolumeArg(c.Args().Slice())
	if err == nil && more != "" {
		err = ctl.Usagef("unexpected argument %q", more)
	}
	return name, err
}

func resetVolume(p *ctl.Program, c *cli.Context) error {
	name, err := onlyVolumeArg(c)
	if err != nil {
		return err
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	v, previous := resource.Named(x.volumes, name), ""
	if v == nil {
		return ctl.WithHint(fmt.Errorf("volume %q: %w", name, store.ErrNotFound), "warrenctl get volumes")
	}
	for _, k := range x.kept() {
		if k.Volume == name && k.Form != v1.KeptSnapshots {
			previous = k.Node
		}
	}
	t, err := findTarget(c.Context, s, name, c.String("node"), previous)
	if err == nil {
		reset := newOperation(v1.VolumeOperationSpec{Volume: name, Type: v1.OperationReset, Node: t.node})
		err = replaceData(p, c.Context, s, ctl.TimeoutOf(c), reset)
	}
	if err != nil {
		return fmt.Errorf("volume reset %s: %w", name, err)
	}
	p.Printf("volume/%s is empty\n", name)
	return nil
}

// NoteKeptData warns that the cluster has forgotten the kept data of a node that was removed.
func NoteKeptData(p *ctl.Program, x Site, node string) {
	if kept := slices.DeleteFunc(x.kept(), func(k keptRow) bool { return k.Node != node || k.Form == v1.KeptSnapshots }); len(kept) > 0 {
		p.Note("warning: node %s keeps data of deleted volumes, which new ones will not get back now: %s", node,
			ctl.CommaList(kept, func(k keptRow) string { return k.ID }))
	}
}
