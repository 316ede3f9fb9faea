package volumes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/volumebackup"
)

func volumeRestoreCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore the data from a snapshot or backup; the current data becomes a snapshot",
		ArgsUsage: "VOLUME SNAPSHOT | VOLUME --from TARGET|URL|FILE|DIR | --from DIR",
		Description: "Tasks that use the volume are stopped and then started with the restored data. A backup can also be restored when the data is\n" +
			"lost, when its node was removed, and into a new volume. From a directory the newest backup is used; without a VOLUME, that\n" +
			"of each volume whose data is gone. If it has backups of unrelated volumes with the same name, you have to name the file.\n" +
			"TARGET is the name of a BackupTarget, and URL a target that this machine reads: warrenctl help restore\n" +
			"The volumes that a task writes together with this one are restored to the same moment.",
		Action: p.Action(restoreVolume),
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "the `SOURCE`: a BackupTarget, a URL, a directory, or a backup file, on this machine or as NODE:FILE"},
			dataNodeFlag(), ctl.PassphraseFlag(),
			&cli.BoolFlag{Name: "replace", Usage: "with a directory and no VOLUME: also restore volumes that have data"},
			&cli.BoolFlag{Name: discardFlag, Usage: "if there is no room for both: verify the backup, then delete the current data for good"},
			aloneFlag(), ctl.TimeoutFlag(untilReplaced),
		}, TargetFlags()...),
	}
}

const untilReplaced = "maximum time to wait for the tasks to stop and the data to be put in place"

func dataNodeFlag() cli.Flag {
	return &cli.StringFlag{Name: "node", Usage: "`NAME` of the node for a volume that has none (default: its previous node, or the only one)"}
}

// restoreVolume restores a snapshot, a backup, or a directory of backups.
func restoreVolume(p *ctl.Program, c *cli.Context) error {
	from := c.String("from")
	all := from != "" && c.NArg() == 0 && ctl.IsDir(from)
	switch {
	case from == "" && (c.IsSet("node") || c.IsSet("passphrase-file")):
		return ctl.Usagef("--node and --passphrase-file work only with --from FILE")
	case c.Bool("replace") && !all:
		return ctl.Usagef("--replace works only with --from DIR and without a volume; a volume that is named is always restored")
	case from == "" && c.Bool(discardFlag):
		return ctl.Usagef("--%s works only with --from", discardFlag)
	case from == "":
		if err := RefuseTargetFlags(c); err != nil {
			return err
		}
		return restoreSnapshot(p, c)
	case c.NArg() == 0 && restore.MayHaveBackups(from) && !hasBackupFiles(from):
		return ctl.WithHint(ctl.Usagef("missing volume: from a backup target, volumes are restored one at a time"),
			"warrenctl volume restore VOLUME --from URL; for a whole site: warren recover --from URL")
	case c.NArg() == 0 && !all:
		return missingVolumeError(from)
	}
	name := ""
	if !all {
		volume, snapshot, err := parseVolumeArg(c.Args().Slice())
		if err == nil && snapshot != "" {
			err = ctl.Usagef("use either a snapshot or --from FILE")
		}
		if name = volume; err != nil {
			return err
		}
	}
	s, err := p.Dial(p.ReadClientFlags(c))
	if err != nil {
		return err
	}
	if !all && restore.MayHaveBackups(from) {
		return restoreFromURL(p, c, s, name, from)
	}
	if target := backupTargetIn(c.Context, s, from); target != "" {
		return restoreFromTarget(p, c, s, name, target)
	}
	if err := RefuseTargetFlags(c); err != nil {
		return err
	}
	if ctl.IsDir(from) {
		return restoreDirectory(p, c, s, name, from)
	}
	f, r, err := openVolumeBackup(p, c, from)
	if err != nil {
		return fmt.Errorf("volume restore: %w", err)
	}
	defer f.Close()
	t, err := findTarget(c.Context, s, name, c.String("node"), r.About.Node)
	if err != nil {
		return err
	}
	first := backupFile{f, r, from}
	return restoreFiles(p, c, s, t, first, besideFile(p, c, first))
}

// missingVolumeError explains why a restore needs a volume: its source is no directory on this machine.
func missingVolumeError(from string) error {
	if node, file, away := ctl.SplitTaskPath(from); away && strings.HasPrefix(file, "/") {
		return ctl.WithHint(ctl.Usagef("a directory of backups has to be on this machine; from node %s, only one file at a time can be restored", node),
			"on that node: warrenctl volume restore --from %s; or here: warrenctl volume restore VOLUME --from %s:FILE", file, node)
	}
	if _, err := os.Stat(from); err != nil {
		return err
	}
	return ctl.WithHint(ctl.Usagef("missing volume: %s is not a directory", from), "warrenctl volume restore VOLUME --from %s", from)
}

// target is a volume whose data is to be replaced, and the node on which that happens.
type target struct {
	site   Site
	volume *v1.Volume
	exists bool
	node   string
	// records are those of the backup that is restored.
	records string
	// dataTime is when the restored data was current. It is zero if that is unknown.
	dataTime time.Time
}

// findTarget looks up a volume, which need not exist. wish is the node that the user has named, and previous one that had the data once.
func findTarget(ctx context.Context, s *client.Store, name, wish, previous string) (target, error) {
	x, err := ReadSite(ctx, s)
	if err != nil {
		return target{}, err
	}
	t := target{site: x, volume: resource.Named(x.volumes, name)}
	if t.exists = t.volume != nil; !t.exists {
		t.volume = x.newVolume(name)
	}
	if err := v1.CheckOnNode(t.volume); err != nil {
		return t, err
	}
	if t.volume.Spec.PerSlot {
		return t, fmt.Errorf("volume %s has perSlot and no data of its own; name the volume of a slot, such as %[1]s-1", name)
	}
	t.node, err = x.nodeFor(t.volume, wish, previous)
	return t, err
}

// newVolume returns a volume that does not exist yet. If its name is that of a slot of a volume with perSlot, it belongs to that.
func (x Site) newVolume(name string) *v1.Volume {
	v := meta.New[v1.Volume](name)
	v.Metadata.Annotate(v1.AnnotationRestored, "true")
	for _, pattern := range x.volumes {
		if pattern.Spec.PerSlot && v1.IsSlotName(name, pattern.Metadata.Name, func(node string) bool { return resource.Named(x.nodes, node) != nil }) {
			v.Spec = v1.SlotVolumeSpec(pattern, name, v1.VolumeSpec{})
		}
	}
	v.SetDefaults()
	return v
}

// nodeFor returns the node that has, or will have, the data of a volume.
func (x Site) nodeFor(v *v1.Volume, wish, previous string) (string, error) {
	name := v.Metadata.Name
	home := cmp.Or(resource.Named(x.nodes, v.Status.Node), resource.Named(x.nodes, v.Spec.Node))
	switch {
	case home != nil && home.Status.State == v1.NodeDown && health.StandbyIsReady(v):
		return "", ctl.WithHint(fmt.Errorf("volume %s is on node %s, which is Down; its standby has a copy", name, home.Metadata.Name),
			"warrenctl volume promote %s", name)
	case home != nil && home.Status.State == v1.NodeDown:
		return "", ctl.WithHint(fmt.Errorf("volume %s is on node %s, which is Down; its tasks may still run there", name, home.Metadata.Name),
			"start that node or, if it is gone for good: warrenctl node rm %s --%s", home.Metadata.Name, resource.LoseVolumesFlag)
	case home != nil && (wish == "" || wish == home.Metadata.Name):
		return home.Metadata.Name, nil
	case home != nil && !v1.DataMissing(v):
		return "", fmt.Errorf("volume %s is on node %s; omit --node", name, home.Metadata.Name)
	}
	ready := slices.DeleteFunc(slices.Clone(x.nodes), func(n *v1.Node) bool { return n.Status.State == v1.NodeDown })
	switch {
	case wish != "" && resource.Named(x.nodes, wish) == nil:
		return "", ctl.WithHint(fmt.Errorf("node %q: %w", wish, store.ErrNotFound), "warrenctl get nodes")
	case wish != "":
		return wish, nil
	case resource.Named(ready, previous) != nil:
		return previous, nil
	case len(ready) == 1:
		return ready[0].Metadata.Name, nil
	case resource.Named(x.nodes, previous) != nil:
		return "", ctl.WithHint(fmt.Errorf("node %s, which had the data of volume %s, is Down", previous, name),
			"--node NAME for the location of the data")
	case previous != "":
		return "", ctl.WithHint(fmt.Errorf("node %q: %w", previous, store.ErrNotFound), "--node NAME for the location of the data")
	}
	return "", ctl.WithHint(fmt.Errorf("volume %s has no node yet", name), "--node NAME for the location of the data")
}

// stagedID returns the name under which data waits on its node until an operation puts it in place. It is not the volume's own, which
// would take it back as kept data. It is the same for the same backup, so that an interrupted transfer continues.
func stagedID(volume string, head []byte) string {
	sum := sha256.Sum256(head)
	return v1.DataID("restore."+volume, int64(binary.BigEndian.Uint32(sum[:])))
}

// put puts data in place that has arrived on the node, and creates the volume if it does not exist.
func (t target) put(p *ctl.Program, c *cli.Context, s *client.Store, data, from string) error {
	op, with := t.operation(data, from)
	if err := replaceData(p, c.Context, s, ctl.TimeoutOf(c), op, with...); err != nil {
		return err
	}
	t.noteWishedNode(p)
	return nil
}

// operation returns what put commits.
func (t target) operation(data, from string) (op *v1.VolumeOperation, with []store.Op) {
	if !t.exists {
		with = append(with, store.CreateOp(t.volume))
	}
	spec := v1.VolumeOperationSpec{Volume: t.volume.Metadata.Name, Type: v1.OperationRestore, Node: t.node, Data: data, File: from}
	op = newOperation(spec)
	op.Metadata.Annotate(provenance.Incoming, t.records)
	provenance.SetDataTime(op, t.dataTime)
	return op, with
}

func (t target) noteWishedNode(p *ctl.Program) {
	if at := t.volume.Spec.Node; at != "" && at != t.node && at != t.volume.Status.Standby.Left {
		p.Note("warning: spec.node of volume %s names node %s; the data moves there as soon as it can", t.volume.Metadata.Name, at)
	}
}

// restorable is the backup of a volume, in a file or on a target.
type restorable struct {
	about  volumebackup.About
	name   string // for messages
	staged string // see stagedID
	size   func() (volumebackup.Totals, error)
	// slowSize is set if size has to read the whole backup.
	slowSize bool
	verify   func() error
	// send makes it the kept data staged on the volume's node.
	send func() error
}

// restorableFile describes a backup file for a volume.
func restorableFile(p *ctl.Program, c *cli.Context, s *client.Store, t target, f io.ReadSeeker, r *volumebackup.Reader,
	from string) restorable {
	b := restorable{about: r.About, name: from, staged: stagedID(t.volume.Metadata.Name, r.Blocks.Header())}
	inFile := func(size volumebackup.Totals, err error) (volumebackup.Totals, error) {
		if err != nil {
			err = fmt.Errorf("%s %w", from, err)
		}
		return size, err
	}
	_, b.slowSize = f.(*remoteFile)
	b.size = func() (volumebackup.Totals, error) { return inFile(volumebackup.ReadTotals(f, r.Blocks)) }
	b.verify = func() error {
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
		whole, err := volumebackup.OpenWithKey(f, r.Blocks.Key())
		if err == nil {
			_, err = inFile(whole.Verify(c.Context))
		}
		return err
	}
	b.send = func() error { return sendData(p, c.Context, s, t.node, putRequest(b.staged, r.Blocks, r.About), f) }
	return b
}

// warn says why a backup may not be the data that the user wants.
func (t target) warn(p *ctl.Program, c *cli.Context, s *client.Store, b restorable) {
	name := t.volume.Metadata.Name
	if t.hasCurrentData() {
		if b.about.Volume != name {
			p.Note("warning: %s is a backup of volume %s, and replaces the data of volume %s", b.name, b.about.Volume, name)
		} else if id := clusterID(c.Context, s); id != "" && id != b.about.Cluster {
			p.Note("warning: %s is a backup from another cluster, and replaces the data of volume %s", b.name, name)
		}
	} else if kept := v1.IndexKept(t.site.nodes, t.site.volumes)[name]; len(kept) > 0 {
		p.Note("warning: a former volume %s has left data that may be newer than the backup: %s; warrenctl volume adopt %[1]s DATA takes it over",
			name, ctl.CommaList(kept, v1.KeptCopy.Place))
	}
	if v1.DataMissing(t.volume) || t.volume.Status.Node != t.node { // otherwise the copy has what the user wants to undo
		noteNewerStandby(p, t.volume, b.about.Created)
	}
}

// restore restores a backup into the volume. If that has data, the data becomes a snapshot.
func (t target) restore(p *ctl.Program, c *cli.Context, s *client.Store, b restorable) error {
	name := t.volume.Metadata.Name
	t.warn(p, c, s, b)
	if err := (transfer{p, c, s, t.withDataOf(b), b}).run(); err != nil {
		return restoreError(name, err)
	}
	t.printRestored(p, b)
	noteLaterJobs(p, c.Context, s, name, b.about.Created)
	return nil
}

// withDataOf returns the target with what a backup says about its data.
func (t target) withDataOf(b restorable) target {
	t.records, t.dataTime = b.about.Records, b.about.Created
	return t
}

func (t target) printRestored(p *ctl.Program, b restorable) {
	switch name := t.volume.Metadata.Name; {
	case !t.exists:
		p.Printf("volume/%s created\n", name)
	case !t.volume.Status.Made:
		p.Printf("volume/%s has the data of the backup\n", name)
	default:
		p.Printf("volume/%s restored from %s\n", name, b.name)
	}
}

// noteLaterJobs names the jobs whose work a restore may have undone. A migration need neither mount the volume nor
// declare its database, so only the runs of CronJobs are left out.
func noteLaterJobs(p *ctl.Program, ctx context.Context, s *client.Store, volume string, made time.Time) {
	all, _, err := s.Only(v1.JobKind.Name).List(ctx)
	if err != nil {
		return // the restore has succeeded
	}
	var later []string
	for _, o := range resource.OfKind(v1.JobKind, all) {
		if j := o.(*v1.Job); j.Status.CompletionTime.After(made) && j.Metadata.Labels[v1.CronJobLabel] == "" {
			later = append(later, "job/"+j.Metadata.Name)
		}
	}
	if len(later) == 0 {
		return
	}
	slices.Sort(later)
	p.Note("warning: the restored data is older than these completed jobs: %s", strings.Join(later, ", "))
	p.Note("a job that a service waits for runs again if it mounts volume %s or depends on its service; to run another, delete it and apply it again", volume)
}

func restoreError(volume string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("volume restore %s: %w", volume, err)
}

// clusterID returns the ID of the cluster, or "" if it cannot be read.
func clusterID(ctx context.Context, s *client.Store) string {
	if o, err := s.Get(ctx, resource.ClusterKey); err == nil {
		return o.(*v1.Cluster).Spec.ID
	}
	return ""
}

// sendData sends a backup to a node, which unpacks it. After an interruption it continues where it stopped.
func sendData(p *ctl.Program, ctx context.Context, s *client.Store, node string, to host.PutBackupRequest, f io.ReadSeeker) error {
	bar := &printer.Progress{Program: p, What: "restore"}
	defer bar.End()
	sent := int64(0)
	return retryTransfer(p, ctx, func() error {
		before := sent
		_, err := s.Host.PutBackup(client.WithNode(ctx, node), to, func(next uint32) (io.ReadCloser, error) {
			if _, err := f.Seek(int64(encryption.BlockHeaderSize), io.SeekStart); err != nil {
				return nil, err
			}
			return io.NopCloser(countingReader{f, &sent, bar}), volumebackup.SkipBlocks(f, next)
		})
		return markProgress(err, sent > before)
	})
}

// countingReader shows the progress of reading.
type countingReader struct {
	io.Reader
	n   *int64
	bar *printer.Progress
}

// Read implements io.Reader.
func (c countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	*c.n += int64(n)
	c.bar.Show(*c.n, " compressed")
	return n, err
}
