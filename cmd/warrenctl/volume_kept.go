package warrenctl

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func volumeKeptCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "kept", Usage: "list the data that deleted volumes have left on the nodes", Action: p.action(listKept),
		Description: "A new volume of the same name gets its kept data back. To delete kept data: warrenctl volume rm --kept DATA.",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "json, yaml or name"}},
	}
}

func volumeAdoptCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "adopt", Usage: "give kept data to a volume; its present data becomes a snapshot", ArgsUsage: "VOLUME DATA", Action: p.action(adoptKept),
		Description: "DATA is a name that warrenctl volume kept lists. The volume is created if it does not exist.",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "node", Usage: "`NAME` of the node, if several keep data of this name"}, timeoutFlag(untilReplaced)},
	}
}

func volumeResetCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "reset", Usage: "start a volume empty; its present data becomes a snapshot", ArgsUsage: "VOLUME", Action: p.action(resetVolume),
		Description: "Tasks that use the volume are stopped, and then started as with a new volume. This also works when the data is lost, or\n" +
			"when the volume waits for kept data, which then stays where it is.",
		Flags: []cli.Flag{dataNodeFlag(), timeoutFlag(untilReplaced)},
	}
}

// keptRow is kept data as it is printed.
type keptRow struct {
	ID     string    `json:"id"`
	Volume string    `json:"volume"`
	Node   string    `json:"node"`
	Since  time.Time `json:"since"`
}

func (x site) kept() []keptRow {
	all := []keptRow{}
	for _, n := range x.nodes {
		for _, k := range n.Status.Kept {
			volume, _ := v1.ParseDataID(k.ID)
			all = append(all, keptRow{k.ID, volume, n.Metadata.Name, k.Since})
		}
	}
	slices.SortStableFunc(all, func(a, b keptRow) int { return cmp.Or(cmp.Compare(a.Volume, b.Volume), a.Since.Compare(b.Since)) })
	return all
}

// findKept returns the kept data with an ID, on one node if that is named.
func (x site) findKept(id, node string) (keptRow, error) {
	found := slices.DeleteFunc(x.kept(), func(k keptRow) bool { return k.ID != id || node != "" && k.Node != node })
	switch len(found) {
	case 0:
		return keptRow{}, withHint(fmt.Errorf("kept data %q: %w", id, store.ErrNotFound), "warrenctl volume kept")
	case 1:
		return found[0], nil
	}
	return keptRow{}, usagef("the nodes %s keep data %s; choose one with --node", commaList(found, func(k keptRow) string { return k.Node }), id)
}

// dialSite connects and reads the nodes and volumes. Unlike p.client it does not send calls to the node of --node.
func dialSite(p *program, c *cli.Context) (*client.Store, site, error) {
	s, err := p.dial(p.readClientFlags(c))
	if err != nil {
		return nil, site{}, err
	}
	x, err := readSite(c.Context, s)
	return s, x, err
}

func listKept(p *program, c *cli.Context) error {
	form := c.String("output")
	switch {
	case !slices.Contains([]string{"", "json", "yaml", "name"}, form):
		return usagef("unknown output %q for kept data; use json, yaml or name", form)
	case c.NArg() > 0:
		return usagef("unexpected argument %q: this lists all kept data", c.Args().First())
	}
	_, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	for _, n := range x.nodes {
		if !v1.KnowsSteps(n) {
			p.note("warning: node %s runs an earlier release, which does not report kept data", n.Metadata.Name)
		}
	}
	all, rows := x.kept(), table{{"DATA", "VOLUME", "NODE", "AGE"}}
	for _, k := range all {
		rows = append(rows, []string{k.ID, k.Volume, k.Node, v1.Age(k.Since, p.now())})
	}
	switch {
	case form == "name":
		for _, k := range all {
			p.printf("%s\n", k.ID)
		}
	case form != "":
		return printDocument(p, form, all)
	case len(all) == 0:
		p.note("no node keeps data of deleted volumes")
	default:
		rows.print(p.out)
	}
	return nil
}

// removeKept deletes kept data. It looks up all of it first, so that a typing error deletes nothing.
func removeKept(p *program, c *cli.Context) error {
	if !c.Args().Present() {
		return withHint(usagef("missing name of the kept data"), "warrenctl volume kept")
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	var all []keptRow
	for _, id := range c.Args().Slice() {
		k, err := x.findKept(id, c.String("node"))
		if err != nil {
			return err
		}
		all = append(all, k)
	}
	for _, k := range all {
		if err := s.Host.RemoveKept(client.WithNode(c.Context, k.Node), k.ID); err != nil {
			return fmt.Errorf("remove kept data %s on node %s: %w", k.ID, k.Node, err)
		}
		p.printf("kept data %s removed from node %s\n", k.ID, k.Node)
	}
	return nil
}

func adoptKept(p *program, c *cli.Context) error {
	name, id, err := parseVolumeArg(c.Args().Slice())
	if err == nil && id == "" {
		err = withHint(usagef("missing name of the kept data"), "warrenctl volume kept")
	}
	if err != nil {
		return err
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	k, err := x.findKept(id, c.String("node"))
	if err != nil {
		return err
	}
	t := target{site: x, volume: named(x.volumes, name), node: k.Node}
	if t.exists = t.volume != nil; !t.exists {
		t.volume = x.newVolume(name)
	}
	if err := t.put(p, c, s, id, ""); err != nil {
		return fmt.Errorf("volume adopt %s: %w", name, err)
	}
	p.printf("volume/%s has the data of %s\n", name, id)
	return nil
}

func resetVolume(p *program, c *cli.Context) error {
	name, more, err := parseVolumeArg(c.Args().Slice())
	if err == nil && more != "" {
		err = usagef("unexpected argument %q", more)
	}
	if err != nil {
		return err
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	v, previous := named(x.volumes, name), ""
	if v == nil {
		return withHint(fmt.Errorf("volume %q: %w", name, store.ErrNotFound), "warrenctl get volumes")
	}
	for _, k := range x.kept() {
		if k.Volume == name {
			previous = k.Node
		}
	}
	t, err := findTarget(c.Context, s, name, c.String("node"), previous)
	if err == nil {
		err = x.checkRelease(t.node)
	}
	if err == nil {
		err = replaceData(p, c.Context, s, timeoutOf(c), v1.VolumeOperationSpec{Volume: name, Type: v1.OperationReset, Node: t.node})
	}
	if err != nil {
		return fmt.Errorf("volume reset %s: %w", name, err)
	}
	p.printf("volume/%s is empty\n", name)
	return nil
}

// noteKeptData warns that the cluster has forgotten the kept data of a node that was removed. n may be nil.
func noteKeptData(p *program, n *v1.Node) {
	if n != nil && len(n.Status.Kept) > 0 {
		p.note("warning: node %s keeps data of deleted volumes, which new ones will not get back now: %s", n.Metadata.Name,
			commaList(n.Status.Kept, func(k v1.KeptData) string { return k.ID }))
	}
}
