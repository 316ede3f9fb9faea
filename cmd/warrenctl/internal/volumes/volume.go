// Package volumes has the verb volume, which works on the data of volumes, and what describe shows of them.
package volumes

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// Facts returns the most important facts about a volume.
func Facts(v *v1.Volume) [][2]string {
	size, used, st := "", "nothing yet", v.Status
	if v.Spec.Size > 0 {
		size = "at most " + v1.Size(v.Spec.Size) + ctl.When(st.Enforced, ", enforced by the disk")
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
	storage := storageLine(v)
	return [][2]string{{"used", used}, {"server", formatVolumeServer(&v.Spec)}, {"path", st.Path}, {"storage", storage}, {"size", size}, {"access", access}, {"when deleted", retain}, {"snapshots", snapshotsLine(v)}, {"backup", backupLine(v)}}
}

// formatVolumeServer describes the share of a volume.
func formatVolumeServer(s *v1.VolumeSpec) string {
	if !s.Remote() {
		return ""
	}
	text := s.Source + " by " + string(s.Driver)
	text += ctl.When(s.Path != "", ", directory "+s.Path)
	text += ctl.When(s.Options != "", ", with "+s.Options)
	text += ctl.When(s.Credentials != "", ", with the login in secret/"+s.Credentials)
	return text
}

// UseFacts returns the state of the volume's node, and the services, jobs and tasks that use the volume.
func UseFacts(v *v1.Volume, related []meta.Object) [][2]string {
	var services, jobs, tasks []string
	name, node := v.Metadata.Name, "none yet; the data is created where the first task that uses it runs"
	if at := cmp.Or(v.Status.Node, v.Spec.Node); at != "" {
		node = resource.NodeSummary(at, related)
	}
	for _, o := range printer.SortedByKind(v1.ServiceKind, resource.OfKind(v1.ServiceKind, related)) {
		if _, uses := o.(*v1.Service).Spec.Volumes()[name]; uses {
			services = append(services, o.Meta().Name)
		}
	}
	for _, o := range related {
		if t := v1.LiveTemplateOf(o); t != nil && o.Key().Kind != v1.ServiceKind.Name {
			if _, uses := t.MountsVolume(name); uses {
				jobs = append(jobs, ctl.RefName(o.Key().Kind, o.Key().Name))
			}
		}
	}
	for _, t := range resource.Sorted[*v1.Task](v1.TaskKind, related) {
		if writes, uses := t.Spec.MountsVolume(name); uses && (t.Spec.Job == "" || !t.Status.Phase.Terminal()) {
			how := " reads"
			if writes {
				how = " writes"
			}
			if t.Status.Phase != v1.TaskRunning {
				how = " is " + strings.ToLower(resource.TaskState(t))
			}
			tasks = append(tasks, t.Metadata.Name+how)
		}
	}
	out := [][2]string{{"node", node}, {"services", strings.Join(services, ", ")}, {"jobs", strings.Join(jobs, ", ")}, {"tasks", strings.Join(tasks, ", ")}}
	if v.Spec.Remote() {
		out[0][1] = "any; the data is on a server"
	}
	if v.Spec.PerSlot {
		out[0] = [2]string{"per slot", formatSlotVolumes(v, related)}
	}
	return out
}

// Command works on the data of volumes. Volumes themselves are resources like all others.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "volume", Usage: "back up, restore and move the data of volumes", ArgsUsage: "snapshot|snapshots|backup|verify|restore|move|promote|convert|import|export|kept|adopt|reset|rm ...",
		Description: "To create a volume, use warrenctl create volume; to show one, warrenctl describe volume/NAME.",
		Subcommands: []*cli.Command{
			{Name: "snapshot", Usage: "create a snapshot of the data on its node", ArgsUsage: "VOLUME [SNAPSHOT]", Action: p.Action(createSnapshot),
				Description: "Tasks can keep writing, except for a moment at the end. The default name is the time (UTC).\n" +
					"The volumes that a task writes together with this one get a snapshot of the same name and moment.",
				Flags: []cli.Flag{aloneFlag()}},
			{Name: "snapshots", Usage: "list the snapshots of a volume", ArgsUsage: "VOLUME", Action: p.Action(listSnapshots), Flags: []cli.Flag{
				&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "json, yaml or name"}, snapshotNodeFlag()}},
			explainServerVolume(p, volumeBackupCommand(p)),
			{Name: "verify", Usage: "check a backup of a volume and show what it contains", ArgsUsage: "FILE | NODE:FILE",
				Action:      p.Action(verifyVolume),
				Description: "This writes nothing. For a FILE on this machine it needs no node.",
				Flags:       []cli.Flag{ctl.PassphraseFlag()}},
			volumeRestoreCommand(p),
			volumeMoveCommand(p), volumePromoteCommand(p), volumeConvertCommand(p),
			volumeImportCommand(p), explainServerVolume(p, volumeExportCommand(p)),
			volumeKeptCommand(p), volumeAdoptCommand(p), volumeResetCommand(p),
			{Name: "rm", Aliases: []string{"remove"}, Usage: "delete a snapshot, kept data, or a volume that no service uses",
				ArgsUsage: "VOLUME@SNAPSHOT|VOLUME... | --kept DATA...", Action: p.Action(removeVolumes),
				Description: "The data of a deleted volume is kept on its node unless the volume has retain: Delete, as with warrenctl delete volume/NAME.",
				Flags:       []cli.Flag{snapshotNodeFlag(), aloneFlag(), &cli.BoolFlag{Name: "kept", Usage: "delete kept data, such as db-17, with its snapshots, permanently"}}},
		},
	}
}

func snapshotNodeFlag() cli.Flag {
	return &cli.StringFlag{Name: "node", Usage: "use snapshots left on this `NODE` when the data was moved (default: the node with the data)"}
}

// explainServerVolume wraps a command that does not support volumes on servers, so that its errors say so.
func explainServerVolume(p *ctl.Program, verb *cli.Command) *cli.Command {
	do := verb.Action
	verb.Action = func(c *cli.Context) error {
		err := do(c)
		if err == nil || c.NArg() != 1 {
			return err
		}
		s, failed := p.Dial(p.ReadClientFlags(c))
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

// formatSlotVolumes lists the volumes of the slots, with their nodes and sizes.
func formatSlotVolumes(v *v1.Volume, related []meta.Object) string {
	var out []string
	for _, own := range resource.SlotVolumes(v, related) {
		word := own.Metadata.Name
		if own.Status.Made {
			word += fmt.Sprintf(" on %s (%s)", own.Status.Node, v1.Size(own.Status.Used))
		}
		out = append(out, word)
	}
	return cmp.Or(strings.Join(out, ", "), "none yet; each is created with the first task of its slot")
}
