package warrenctl

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
)

func createVolumeCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "volume", Usage: "create a volume: a directory that outlives the tasks that use it", ArgsUsage: "NAME",
		Description: "The data is created on the node of the first task that mounts the volume.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "size", Usage: "maximum `SIZE`, such as 10Gi; a larger volume is reported"},
			&cli.StringFlag{Name: "node", Usage: "`NAME` of the node for the data"},
			&cli.StringFlag{Name: "access", Usage: "SingleWriter, ManyWriters or ManyReaders", Value: string(v1.SingleWriter)},
			&cli.StringFlag{Name: "retain", Usage: "Keep or Delete: what to do with the data when the volume is deleted", Value: string(v1.RetainKeep)},
			&cli.StringFlag{Name: "adopt", Usage: "take over this `DATA` of a deleted volume, such as db-17; needs --node"},
			&cli.BoolFlag{Name: "per-slot", Usage: "each replica of a service gets its own volume, called NAME-SLOT"},
			&cli.StringFlag{Name: "slot-of", Usage: "`VOLUME` with --per-slot that this one belongs to, to assign adopted data to a slot"},
			&cli.StringFlag{Name: "driver", Usage: "Local, or NFS or CIFS for a share of a server", Value: string(v1.DriverLocal)},
			&cli.StringFlag{Name: "source", Usage: "`SERVER:/PATH` for NFS, //SERVER/SHARE for CIFS"},
			&cli.StringFlag{Name: "options", Usage: "`OPTIONS` of mount -o, for NFS and CIFS"},
			&cli.StringFlag{Name: "path", Usage: "`DIRECTORY` in the share; created if missing"},
			&cli.StringFlag{Name: "credentials", Usage: "`SECRET` with username and password, for CIFS"},
			&cli.BoolFlag{Name: "dry-run", Usage: "create nothing; with -o yaml, print a manifest for apply"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "yaml, json or name"},
		},
		Action: func(c *cli.Context) error {
			switch form := c.String("output"); {
			case c.NArg() != 1:
				return withHint(usagef("missing name of the volume"), "warrenctl create volume NAME")
			case !slices.Contains([]string{"", "yaml", "json", "name"}, form):
				return usagef("unknown output %q; use yaml, json or name", form)
			}
			v := meta.New[v1.Volume](c.Args().First())
			v.Spec = v1.VolumeSpec{Access: v1.VolumeAccess(c.String("access")), Retain: v1.VolumeRetain(c.String("retain")), Node: c.String("node"), Adopt: c.String("adopt"),
				PerSlot: c.Bool("per-slot"), SlotOf: c.String("slot-of"), Driver: v1.VolumeDriver(c.String("driver")), Source: c.String("source"),
				Options: c.String("options"), Path: c.String("path"), Credentials: c.String("credentials")}
			if size := c.String("size"); size != "" {
				if err := v.Spec.Size.UnmarshalJSON([]byte(`"` + size + `"`)); err != nil {
					return usagef("--size: %v", err)
				}
			}
			v.SetDefaults()
			var wrong meta.Problems
			if v.Validate(&wrong); wrong.Err() != nil {
				return &exitError{err: wrong.Err(), code: codeUsage}
			}
			done := "created (dry run)"
			if !c.Bool("dry-run") {
				var err error
				if done, err = createObject(p, c, v, "warrenctl describe volume/"+v.Metadata.Name); err != nil {
					return err
				}
			}
			return printCreated(p, c.String("output"), v, done)
		},
	}
}

// volumeLines returns the most important facts about a volume.
func volumeLines(v *v1.Volume) [][2]string {
	size, used, st := "", "nothing yet", v.Status
	if v.Spec.Size > 0 {
		size = "at most " + v1.Size(v.Spec.Size)
		if st.Enforced {
			size += ", enforced by the disk"
		}
	}
	if st.Made {
		used = fmt.Sprintf("%s; %s free on its disk", v1.Size(st.Used), v1.Size(st.Free))
	}
	access := map[v1.VolumeAccess]string{v1.SingleWriter: "one task at a time can write", v1.ManyWriters: "many tasks can write", v1.ManyReaders: "read-only"}[v.Spec.Access]
	retain := map[v1.VolumeRetain]string{v1.RetainKeep: "the data is kept", v1.RetainDelete: "the data is deleted"}[v.Spec.Retain]
	if v.Spec.PerSlot || v.Spec.Remote() {
		used = ""
	}
	if v.Spec.Remote() {
		retain = "the data stays on the server"
	}
	return [][2]string{{"used", used}, {"server", formatVolumeServer(&v.Spec)}, {"path", st.Path}, {"size", size}, {"access", access}, {"when deleted", retain}, {"snapshots", snapshotsLine(v)}, {"backup", backupLine(v)}}
}

// formatVolumeServer describes the share of a volume.
func formatVolumeServer(s *v1.VolumeSpec) string {
	if !s.Remote() {
		return ""
	}
	text := s.Source + " by " + string(s.Driver)
	if s.Path != "" {
		text += ", directory " + s.Path
	}
	if s.Options != "" {
		text += ", with " + s.Options
	}
	if s.Credentials != "" {
		text += ", with the login in secret/" + s.Credentials
	}
	return text
}

// volumeUseLines returns the state of the volume's node, and the services and tasks that use the volume.
func volumeUseLines(v *v1.Volume, related []meta.Object) [][2]string {
	var services, tasks []string
	name, node := v.Metadata.Name, "none yet; the data is created where the first task that uses it runs"
	if at := cmp.Or(v.Status.Node, v.Spec.Node); at != "" {
		node = nodeSummary(at, related)
	}
	for _, o := range sortedByKind(v1.ServiceKind, ofKind(v1.ServiceKind, related)) {
		if _, uses := o.(*v1.Service).Spec.Volumes()[name]; uses {
			services = append(services, o.Meta().Name)
		}
	}
	for _, o := range sortedByKind(v1.TaskKind, ofKind(v1.TaskKind, related)) {
		t := o.(*v1.Task)
		if writes, uses := t.Spec.MountsVolume(name); uses {
			how := " reads"
			if writes {
				how = " writes"
			}
			if t.Status.Phase != v1.TaskRunning {
				how = " is " + strings.ToLower(taskState(t))
			}
			tasks = append(tasks, t.Metadata.Name+how)
		}
	}
	out := [][2]string{{"node", node}, {"services", strings.Join(services, ", ")}, {"tasks", strings.Join(tasks, ", ")}}
	if v.Spec.Remote() {
		out[0][1] = "any; the data is on a server"
	}
	if v.Spec.PerSlot {
		out[0] = [2]string{"per slot", formatSlotVolumes(v, related)}
	}
	return out
}

// loseVolumesFlag allows losing the data of volumes.
const loseVolumesFlag = "yes-lose-volumes"

// checkVolumeData refuses to remove nodes that have the data of volumes.
func checkVolumeData(ctx context.Context, s *client.Store, keys []meta.Key) error {
	all, _, err := s.List(ctx)
	if err != nil {
		return err
	}
	for _, key := range keys {
		var lost []string
		for _, o := range ofKind(v1.VolumeKind, all) {
			if v := o.(*v1.Volume); key.Kind == v1.NodeKind.Name && v.Status.Made && v.Status.Node == key.Name {
				lost = append(lost, fmt.Sprintf("%s (%s)", v.Metadata.Name, v1.Size(v.Status.Used)))
			}
		}
		if len(lost) > 0 {
			return withHint(fmt.Errorf("node %s has the only copy of volumes, which would be lost: %s", key.Name, strings.Join(lost, ", ")),
				"warrenctl node rm %s --%s", key.Name, loseVolumesFlag)
		}
	}
	return nil
}

// keptDataText says where the data of a deleted volume stays, if it does. Its node keeps it, if that still exists.
func keptDataText(v *v1.Volume, n *v1.Node) string {
	at, name, node := v1.RetainedPath(v), v.Metadata.Name, v.Status.Node
	if at == "" {
		return ""
	}
	id := v1.DataID(name, v.Metadata.UID)
	again := fmt.Sprintf("; to use it again: warrenctl create volume %s --node %s --adopt %s", name, node, id)
	if of := v.Spec.SlotOf; of != "" {
		again += " --slot-of " + of
	}
	if n != nil && v1.KnowsSteps(n) {
		again = fmt.Sprintf("; a new volume %s gets it back, and warrenctl volume rm --kept %s deletes it", name, id)
	}
	switch ready := v.Status.Conditions.Find(v1.ConditionReady); {
	case n == nil:
		return fmt.Sprintf("node %s no longer belongs to the cluster; any data on its machine stays there in %s", node, path.Dir(v.Status.Path))
	case ready.Status == meta.False:
		return fmt.Sprintf("the data cannot be kept on node %s now: %s", node, ready.Message)
	case n.Status.State == v1.NodeDown:
		return fmt.Sprintf("the data will be kept on node %s, which is Down, in %s once it is back%s", node, at, again)
	default:
		return fmt.Sprintf("the data is kept on node %s in %s%s", node, at, again)
	}
}

// volumeCommand works on the data of volumes. Volumes themselves are resources like all others.
func volumeCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "volume", Usage: "back up, restore and move the data of volumes", ArgsUsage: "snapshot|snapshots|backup|verify|restore|move|import|export|kept|adopt|reset|rm ...",
		Description: "To create a volume, use warrenctl create volume; to show one, warrenctl describe volume/NAME.",
		Subcommands: []*cli.Command{
			{Name: "snapshot", Usage: "create a snapshot of the data on its node", ArgsUsage: "VOLUME [SNAPSHOT]", Action: p.action(createSnapshot),
				Description: "Tasks can keep writing, except for a moment at the end. The default name is the time (UTC)."},
			{Name: "snapshots", Usage: "list the snapshots of a volume", ArgsUsage: "VOLUME", Action: p.action(listSnapshots), Flags: []cli.Flag{
				&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "json, yaml or name"}, snapshotNodeFlag()}},
			explainServerVolume(p, volumeBackupCommand(p)),
			{Name: "verify", Usage: "check a backup of a volume and show what it contains", ArgsUsage: "FILE | NODE:FILE", Action: p.action(verifyVolume),
				Description: "This writes nothing. For a FILE on this machine it needs no node.",
				Flags:       []cli.Flag{passphraseFlag()}},
			volumeRestoreCommand(p),
			volumeMoveCommand(p),
			volumeImportCommand(p), explainServerVolume(p, volumeExportCommand(p)),
			volumeKeptCommand(p), volumeAdoptCommand(p), volumeResetCommand(p),
			{Name: "rm", Aliases: []string{"remove"}, Usage: "delete a snapshot, kept data, or a volume that no service uses",
				ArgsUsage: "VOLUME@SNAPSHOT|VOLUME... | --kept DATA...", Action: p.action(removeVolumes),
				Description: "The data of a deleted volume is kept on its node unless the volume has retain: Delete, as with warrenctl delete volume/NAME.",
				Flags:       []cli.Flag{snapshotNodeFlag(), &cli.BoolFlag{Name: "kept", Usage: "delete kept data, such as db-17, with its snapshots, for good"}}},
		},
	}
}

func snapshotNodeFlag() cli.Flag {
	return &cli.StringFlag{Name: "node", Usage: "use snapshots that stayed on this `NODE` when the data was moved (default: the node with the data)"}
}

// explainServerVolume wraps a command that does not support volumes on servers, so that its errors say so.
func explainServerVolume(p *program, verb *cli.Command) *cli.Command {
	do := verb.Action
	verb.Action = func(c *cli.Context) error {
		err := do(c)
		if err == nil || c.NArg() != 1 {
			return err
		}
		s, failed := p.dial(p.readClientFlags(c))
		if failed != nil {
			return err
		}
		o, failed := s.Get(c.Context, meta.Key{Kind: v1.VolumeKind.Name, Name: c.Args().First()})
		if v, ok := o.(*v1.Volume); failed == nil && ok && v1.CheckOnNode(v) != nil {
			return v1.CheckOnNode(v)
		}
		return err
	}
	return verb
}

// backupLine describes scheduled backups.
func backupLine(v *v1.Volume) string {
	b, is := v.Spec.Backup, v.Status.Backup
	if b.Every == 0 {
		return ""
	}
	text := fmt.Sprintf("every %s to %s", time.Duration(b.Every), cmp.Or(b.Directory, "node "+b.Node))
	if !is.Time.IsZero() {
		text += fmt.Sprintf("; the last one, from %s, is in %s", is.Time.UTC().Format(time.RFC3339), is.File)
	}
	if c := is.Conditions.Find(v1.ConditionBackedUp); c.Status == meta.False {
		text += "; failed: " + c.Message
	}
	return text
}

// volumesAndNodes returns the volumes and nodes before some are deleted, if any are.
func volumesAndNodes(ctx context.Context, s *client.Store, any bool) ([]meta.Object, error) {
	if !any {
		return nil, nil
	}
	all, _, err := s.Only(v1.VolumeKind.Name, v1.NodeKind.Name).List(ctx)
	return all, err
}

// deletedVolumes describes what happens to the data of deleted volumes, and refuses to delete nodes with such data.
func deletedVolumes(ctx context.Context, s *client.Store, keys []meta.Key) (map[meta.Key][]string, error) {
	volumes := map[meta.Key]bool{}
	for _, key := range keys {
		if key.Kind == v1.NodeKind.Name {
			if err := checkVolumeData(ctx, s, []meta.Key{key}); err != nil {
				return nil, err
			}
		} else if key.Kind == v1.VolumeKind.Name {
			volumes[key] = true
		}
	}
	there, err := volumesAndNodes(ctx, s, len(volumes) > 0)
	out := map[meta.Key][]string{}
	for _, o := range ofKind(v1.VolumeKind, there) {
		if volumes[o.Key()] {
			out[o.Key()] = deletedDataNotes(o.(*v1.Volume), there)
		}
	}
	return out, err
}

// deletedDataNotes describes what happens to the data of a deleted volume and of the volumes of its slots.
func deletedDataNotes(v *v1.Volume, there []meta.Object) (out []string) {
	if !v.Spec.PerSlot {
		if word := keptDataText(v, nodeWithData(v, there)); word != "" {
			out = append(out, word)
		}
		return out
	}
	for _, own := range slotVolumes(v, there) {
		word := keptDataText(own, nodeWithData(own, there))
		switch {
		case word != "":
			word = ": " + word
		case own.Status.Made:
			word = ", with its data on node " + own.Status.Node
		}
		out = append(out, "volume/"+own.Metadata.Name+" is deleted with it"+word)
	}
	return out
}

// slotVolumes returns the volumes of the slots of a volume with perSlot.
func slotVolumes(v *v1.Volume, there []meta.Object) (out []*v1.Volume) {
	for _, o := range sortedByKind(v1.VolumeKind, ofKind(v1.VolumeKind, there)) {
		if own := o.(*v1.Volume); own.Spec.SlotOf == v.Metadata.Name && own.Metadata.Deleted.IsZero() {
			out = append(out, own)
		}
	}
	return out
}

// formatSlotVolumes lists the volumes of the slots, with their nodes and sizes.
func formatSlotVolumes(v *v1.Volume, related []meta.Object) string {
	var out []string
	for _, own := range slotVolumes(v, related) {
		word := own.Metadata.Name
		if own.Status.Made {
			word += fmt.Sprintf(" on %s (%s)", own.Status.Node, v1.Size(own.Status.Used))
		}
		out = append(out, word)
	}
	if len(out) == 0 {
		return "none yet; each is created with the first task of its slot"
	}
	return strings.Join(out, ", ")
}

// nodeWithData returns the node with the data of a volume, or nil.
func nodeWithData(v *v1.Volume, there []meta.Object) *v1.Node {
	for _, o := range ofKind(v1.NodeKind, there) {
		if o.Meta().Name == v.Status.Node {
			return o.(*v1.Node)
		}
	}
	return nil
}
