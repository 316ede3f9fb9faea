package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// parseVolumeArg parses VOLUME [SNAPSHOT], also as volume/VOLUME and VOLUME@SNAPSHOT.
func parseVolumeArg(args []string) (volume, snapshot string, err error) {
	if len(args) == 0 {
		return "", "", ctl.WithHint(ctl.Usagef("missing volume"), "warrenctl get volumes")
	}
	volume, snapshot, both := strings.Cut(args[0], "@")
	keys, err := resource.KeysOfKind(v1.VolumeKind, "a volume", volume)
	if err != nil {
		return "", "", err
	}
	volume = keys[0].Name
	rest := args[1:]
	if !both && len(rest) > 0 {
		snapshot, rest = rest[0], rest[1:]
	}
	if len(rest) > 0 {
		return "", "", ctl.Usagef("unexpected argument %q", rest[0])
	}
	for _, name := range []string{volume, snapshot} {
		if why := meta.CheckName(name); why != "" && name != "" {
			return "", "", ctl.Usagef("%q: %s", name, why)
		}
	}
	return volume, snapshot, nil
}

// withSnapshotHint adds the next step to errors of a node.
func withSnapshotHint(err error, volume string) error {
	switch {
	case errors.Is(err, host.ErrNotFound):
		return ctl.WithHint(err, "warrenctl volume snapshots %s", volume)
	case errors.Is(err, store.ErrNotFound):
		return ctl.WithHint(err, "warrenctl get volumes")
	case errors.Is(err, host.ErrNoSpace):
		return ctl.WithHint(err, "warrenctl volume rm %s@SNAPSHOT to delete one that you do not need", volume)
	}
	return err
}

func createSnapshot(p *ctl.Program, c *cli.Context) error {
	volume, name, err := parseVolumeArg(c.Args().Slice())
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	bar := &printer.Progress{Program: p, What: "copied"}
	made, err := s.Host.Snapshot(withAlone(c), volume, name, bar.Copied)
	if bar.End(); err != nil {
		return withSnapshotHint(err, volume)
	}
	still := ctl.When(made.Still > 0, fmt.Sprintf("; tasks were paused for %s", max(made.Still.Round(time.Millisecond), time.Millisecond)))
	p.Printf("snapshot %s@%s created: %s%s\n", volume, made.Name, v1.Size(meta.Bytes(made.Size)), still)
	for _, other := range volumeNames(made.With) {
		p.Printf("snapshot %s@%s created\n", other, made.Name)
	}
	return nil
}

func restoreSnapshot(p *ctl.Program, c *cli.Context) error {
	volume, name, err := parseVolumeArg(c.Args().Slice())
	if err == nil && name == "" {
		err = ctl.WithHint(ctl.Usagef("missing snapshot of volume %s", volume), "warrenctl volume snapshots %s", volume)
	}
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	snapshots, _ := s.Host.ListSnapshots(c.Context, volume) // only for a warning; the restore reports what is wrong
	noteBusyTasks(p, c.Context, s, volume)
	bar := &printer.Progress{Program: p, What: "copied"}
	aside, err := s.Host.RestoreSnapshot(withAlone(c), volume, name, bar.Copied)
	if bar.End(); err != nil {
		return withSnapshotHint(err, volume)
	}
	p.Printf("volume/%s restored from %s@%s\n", volume, volume, name)
	for _, other := range volumeNames(aside.With) {
		p.Printf("volume/%s restored to the same moment\n", other)
	}
	if aside.Name != "" { // otherwise it was lost
		p.Note("the previous data is in the snapshot %s@%s", volume, aside.Name)
	}
	if i := slices.IndexFunc(snapshots, func(x host.Snapshot) bool { return x.Name == name }); i >= 0 {
		noteLaterJobs(p, c.Context, s, volume, snapshots[i].Made)
	}
	return nil
}

// snapshotsLine describes scheduled snapshots.
func snapshotsLine(v *v1.Volume) string {
	s := v.Spec.Snapshots
	if s.Every == 0 {
		return ""
	}
	return fmt.Sprintf("every %s, keeping the last %d; see warrenctl volume snapshots %s", time.Duration(s.Every), s.Keep, v.Metadata.Name)
}

func listSnapshots(p *ctl.Program, c *cli.Context) error {
	form := c.String("output")
	if !slices.Contains([]string{"", "json", "yaml", "name"}, form) {
		return ctl.Usagef("unknown output %q for snapshots; use json, yaml or name", form)
	}
	volume, name, err := parseVolumeArg(c.Args().Slice())
	if err == nil && name != "" {
		err = ctl.Usagef("unexpected argument %q: this lists all snapshots", name)
	}
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	all, err := s.Host.ListSnapshots(c.Context, volume)
	if err != nil {
		return withSnapshotHint(err, volume)
	}
	node := c.String("node")
	if node == "" {
		if o, err := s.Get(c.Context, meta.Key{Kind: v1.VolumeKind.Name, Name: volume}); err == nil {
			node = o.(*v1.Volume).Status.Node
		}
	}
	if form == "" {
		defer noteSnapshotsElsewhere(p, c.Context, s, volume, node)
	}
	return printSnapshots(p, volume, node, all, form)
}

// noteSnapshotsElsewhere names the other nodes on which a move or a failover has left snapshots of a volume.
func noteSnapshotsElsewhere(p *ctl.Program, ctx context.Context, s *client.Store, volume, listed string) {
	x, _ := ReadSite(ctx, s) // it is only a note
	v := resource.Named(x.volumes, volume)
	if v == nil {
		return
	}
	areLeft := func(k v1.KeptData) bool {
		return k.Form == v1.KeptSnapshots && k.ID == v1.DataID(volume, v.Metadata.UID)
	}
	hasSnapshots := func(n *v1.Node) bool {
		if n.Metadata.Name != v.Status.Standby.Node {
			return slices.ContainsFunc(n.Status.Kept, areLeft)
		}
		// A standby knows the volume, so it does not report them as kept.
		soon, cancel := context.WithTimeout(client.WithNode(ctx, n.Metadata.Name), 2*time.Second)
		defer cancel()
		all, _ := s.Host.ListSnapshots(soon, volume)
		return len(all) > 0
	}
	for _, n := range x.nodes {
		if node := n.Metadata.Name; node != listed && hasSnapshots(n) {
			p.Note("node %s has snapshots from when it had the volume: warrenctl volume snapshots %s --node %[1]s", node, volume)
		}
	}
}

func printSnapshots(p *ctl.Program, volume, node string, all []host.Snapshot, form string) error {
	switch {
	case form == "json" || form == "yaml":
		return printer.Document(p, form, all)
	case form == "name":
		for _, one := range all {
			p.Printf("%s@%s\n", volume, one.Name)
		}
	case len(all) == 0:
		p.Note("volume %s has no snapshots%s", volume, ctl.When(node != "", " on node "+node))
	default:
		rows := printer.Table{{"NAME", "SIZE", "AGE", "NODE"}}
		for _, one := range all {
			rows = append(rows, []string{one.Name, v1.Size(meta.Bytes(one.Size)), v1.Age(one.Made, p.Now()), node})
		}
		rows.Print(p.Out)
	}
	return nil
}

// removeVolumes deletes snapshots, given as VOLUME@SNAPSHOT, and volumes.
func removeVolumes(p *ctl.Program, c *cli.Context) error {
	if c.Bool("kept") {
		c.Context = store.WithMajority(c.Context, false) // it frees the disk of a machine, also of a worker
		return removeKept(p, c)
	}
	if !c.Args().Present() {
		return ctl.WithHint(ctl.Usagef("missing snapshot or volume"), "warrenctl volume rm VOLUME@SNAPSHOT")
	}
	var keys []meta.Key
	var snapshots [][2]string
	for _, word := range c.Args().Slice() {
		volume, name, err := parseVolumeArg([]string{word})
		if err != nil {
			return err
		}
		if strings.Contains(word, "@") {
			if name == "" {
				return ctl.WithHint(ctl.Usagef("%q does not name a snapshot", word), "warrenctl volume snapshots %s", volume)
			}
			snapshots = append(snapshots, [2]string{volume, name})
			continue
		}
		keys = append(keys, meta.Key{Kind: v1.VolumeKind.Name, Name: volume})
	}
	if len(keys) > 0 && c.IsSet("node") {
		return ctl.WithHint(ctl.Usagef("--node works only with snapshots, but %s is a volume", keys[0].Name), "warrenctl volume rm %s",
			keys[0].Name)
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	if err := removeSnapshots(p, withAlone(c), s, snapshots); err != nil {
		return err
	}
	if len(keys) == 0 {
		return nil
	}
	return resource.Delete(p, c, s, keys)
}

// removeSnapshots removes some snapshots, given by volume and name, each with its set.
func removeSnapshots(p *ctl.Program, ctx context.Context, s *client.Store, snapshots [][2]string) error {
	find := func(volume, name string) (_ host.Snapshot, isGone bool) {
		all, err := s.Host.ListSnapshots(ctx, volume)
		if i := slices.IndexFunc(all, func(x host.Snapshot) bool { return x.Name == name }); i >= 0 {
			return all[i], false
		}
		return host.Snapshot{}, err == nil
	}
	wentAlong := map[[2]string]bool{}
	for _, one := range snapshots {
		if wentAlong[one] {
			continue
		}
		volume, name := one[0], one[1]
		was, _ := find(volume, name) // the removal reports what is wrong
		if err := s.Host.RemoveSnapshot(ctx, volume, name); err != nil {
			return withSnapshotHint(err, volume)
		}
		p.Printf("snapshot %s@%s removed\n", volume, name)
		for _, other := range volumeNames(was.With) {
			if _, isGone := find(other, name); isGone && !host.IsAlone(ctx) {
				wentAlong[[2]string{other, name}] = true
				p.Printf("snapshot %s@%s removed\n", other, name)
			}
		}
	}
	return nil
}
