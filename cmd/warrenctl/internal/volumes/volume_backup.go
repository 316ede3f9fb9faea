package volumes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
	"warren.io/warren/runtime/volumebackup"
)

func volumeBackupCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "backup", Usage: "back up the data of a volume to an encrypted file", ArgsUsage: "NAME", Action: p.Action(backupVolume),
		Description: "The file holds the data at one point in time; tasks keep running. It is compressed and encrypted on the volume's node.\n" +
			"Run the same command again to continue after an interruption. `warrenctl volume verify FILE` checks the file, and\n" +
			"`warrenctl volume restore NAME --from FILE` restores it. The volumes that a task writes together with this one are\n" +
			"backed up at the same moment, each to its own file; -o then names a directory.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write to this `FILE` on this machine"},
			&cli.StringFlag{Name: "to-directory", Usage: "write to this `DIR` on the volume's node, which must allow it: warren run --allow-host-path"},
			&cli.StringFlag{Name: "to-node", Usage: "store the backup on the node with this `NAME`"}, ctl.PassphraseFlag(), stopTasksFlag(),
			aloneFlag(),
		},
	}
}

// volumeBackup is a backup in progress.
type volumeBackup struct {
	p          *ctl.Program
	s          *client.Store
	v          *v1.Volume
	cluster    string
	passphrase string
	file       string // local target
	dir, node  string // remote target
	newSeal    *encryption.Blocks
	startOver  bool // the data of an earlier attempt cannot be used
	snapshot   string
	inSet      bool // no other snapshot will do
	written    int64
}

func backupVolume(p *ctl.Program, c *cli.Context) error {
	if c.NArg() != 1 {
		return ctl.WithHint(ctl.Usagef("missing volume"), "warrenctl volume backup NAME -o FILE")
	}
	w := &volumeBackup{p: p, file: c.String("output"), dir: c.String("to-directory"), node: c.String("to-node")}
	places := slices.DeleteFunc([]string{w.file, w.dir, w.node}, func(place string) bool { return place == "" })
	if len(places) != 1 {
		return ctl.WithHint(ctl.Usagef("the backup needs one target: -o, --to-directory or --to-node"), "warrenctl volume backup %s -o %[1]s%s",
			c.Args().First(), volumebackup.Suffix)
	}
	err := ctl.CheckKeepsPassphrase(c)
	if err != nil {
		return err
	}
	if w.file != "" {
		out, err := p.ClaimOutput(w.file)
		if err != nil {
			return err
		}
		defer out.Release()
		w.file = out.Path
	}
	if w.s, err = p.Client(c); err != nil {
		return err
	}
	if w.v, err = volumeWithData(c.Context, w.s, c.Args().First()); err != nil {
		return err
	}
	w.cluster = clusterID(c.Context, w.s)
	if w.passphrase, err = encryption.NewPassphrase(c.String("passphrase-file"), p.Getenv); err != nil {
		return ctl.PassphraseError(err)
	}
	if together, err := volumesToBackUp(c, w.s, w.v); err != nil {
		return err
	} else if len(together) > 1 {
		return w.writeSet(c, together)
	}
	where := ""
	err = duringBackup(p, c.Context, w.s, w.v, c.Bool("stop-tasks"), func() (string, error) {
		if where, err = w.write(c.Context); err != nil || w.file == "" {
			return where, err
		}
		return filepath.Abs(where)
	})
	if err != nil {
		return withStopHint(c, fmt.Errorf("volume backup %s: %w", w.v.Metadata.Name, err))
	}
	p.Printf("%s\n", where)
	p.Note("keep the passphrase elsewhere: without it the file is useless")
	return nil
}

// write writes the backup, continuing after interruptions, and returns where it is.
func (w *volumeBackup) write(ctx context.Context) (where string, err error) {
	err = retryTransfer(w.p, ctx, func() (err error) {
		before := w.written
		if w.file != "" {
			where, err = w.writeLocal(ctx)
		} else {
			where, err = w.writeRemote(ctx)
		}
		return markProgress(err, w.written > before)
	})
	return where, err
}

func stopTasksFlag() cli.Flag {
	return &cli.BoolFlag{Name: "stop-tasks", Usage: "stop the tasks that use the volume during the backup, so that its disk needs no space for a snapshot"}
}

// withStopHint offers to stop the tasks if there is no room for a snapshot.
func withStopHint(c *cli.Context, err error) error {
	if errors.Is(err, host.ErrNoSpace) && !c.Bool("stop-tasks") {
		return ctl.WithHint(err, "the same command with --stop-tasks, which needs no snapshot; the tasks start again afterwards")
	}
	return err
}

// volumeWithData returns a volume that has data.
func volumeWithData(ctx context.Context, s *client.Store, name string) (*v1.Volume, error) {
	key := meta.Key{Kind: v1.VolumeKind.Name, Name: name}
	o, err := s.Get(ctx, key)
	if err != nil {
		return nil, ctl.ObjectError(key, err)
	}
	v := o.(*v1.Volume)
	if !v.Status.Made || v.Status.Node == "" {
		return nil, fmt.Errorf("volume %s has no data yet: it is created when the first task that mounts it starts", name)
	}
	return v, nil
}

// progressError is an error of a transfer that had made progress.
type progressError struct{ error }

// Unwrap lets errors.Is see the cause.
func (m progressError) Unwrap() error { return m.error }

func markProgress(err error, some bool) error {
	if err != nil && some {
		return progressError{err}
	}
	return err
}

const (
	transferAttempts = 30
	transferPause    = time.Second
)

// retryTransfer continues an interrupted transfer if the node returns within half a minute. A transfer that could not start fails
// at once.
func retryTransfer(p *ctl.Program, ctx context.Context, do func() error) error {
	for n := transferAttempts; ; n++ {
		err := do()
		if some := (progressError{}); errors.As(err, &some) {
			n = 0
		}
		if !errors.Is(err, store.ErrUnavailable) || n >= transferAttempts {
			return err
		}
		if n == 0 {
			p.Note("interrupted; retrying: %v", err)
		}
		if ctl.Sleep(ctx, transferPause) != nil {
			return err
		}
	}
}

// openPartial reads the beginning of an earlier attempt, if it can be continued, and returns the encryption for the rest. It
// ignores backups of other data.
func (w *volumeBackup) openPartial(r io.Reader, where string) (*volumebackup.Reader, *encryption.Blocks, error) {
	in, err := volumebackup.Open(r, w.passphrase)
	if errors.Is(err, encryption.ErrWrongPassphrase) {
		return nil, nil, ctl.WithHint(fmt.Errorf("%s is an incomplete backup with another passphrase", where),
			"that passphrase to continue it, or delete that file")
	}
	mayContinue := err == nil && !w.startOver
	if mayContinue && w.inSet {
		mayContinue = in.About.Snapshot == w.snapshot
	}
	if mayContinue && in.About.VolumeID() == v1.DataID(w.v.Metadata.Name, w.v.Metadata.UID) && in.About.Cluster == w.cluster { // or it is too short
		w.snapshot = in.About.Snapshot
		return in, in.Blocks, nil
	}
	if w.newSeal == nil || w.snapshot == "" { // all parts of a file, which are of one snapshot, need the same key
		w.newSeal, err = encryption.NewBlocks(w.passphrase)
		return nil, w.newSeal, err
	}
	return nil, w.newSeal, nil
}

// writeLocal writes a file on this machine, under another name until it is complete.
func (w *volumeBackup) writeLocal(ctx context.Context) (string, error) {
	file := w.file
	if ctl.IsDir(file) {
		return "", ctl.Usagef("%s is a directory; name a file in it", file)
	}
	part := filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".unfinished")
	f, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return "", err
	}
	defer f.Close()
	wish := host.SaveVolumeRequest{Data: v1.DataID(w.v.Metadata.Name, w.v.Metadata.UID)}
	at := int64(0)
	in, b, err := w.openPartial(f, part)
	end := false
	if err == nil && in != nil {
		wish.First, at, end, err = in.FindEnd(ctx)
	}
	if err != nil {
		return "", err
	}
	wish.Snapshot, wish.Head, wish.Key = w.snapshot, b.Header(), b.Key()
	if !end {
		if err := w.fetch(ctx, f, at, wish); errors.Is(err, host.ErrNoFile) && wish.Snapshot != "" && !w.inSet {
			w.p.Note("the snapshot of %s no longer exists; starting over", part)
			if w.startOver, w.snapshot = true, ""; errors.Join(f.Truncate(0), f.Close()) == nil {
				return w.writeLocal(ctx)
			}
			return "", err
		} else if err != nil {
			return "", err
		}
	}
	if err := f.Sync(); err != nil { // rename only what is on disk
		return "", err
	}
	if err := volumebackup.VerifyFile(ctx, f, b.Key()); err != nil {
		if ctx.Err() == nil {
			err = errors.Join(fmt.Errorf("the backup could not be restored: it %w", err), f.Close(), os.Remove(part))
		}
		return "", err
	}
	if err := f.Close(); err != nil { // Windows does not rename an open file
		return "", err
	}
	if err := errors.Join(os.Rename(part, file), durable.SyncDir(filepath.Dir(file))); err != nil {
		return "", err
	}
	w.removeSnapshot(ctx)
	return file, nil
}

// fetch writes the data from the node to a file, from an offset on.
func (w *volumeBackup) fetch(ctx context.Context, f *os.File, at int64, wish host.SaveVolumeRequest) error {
	if err := f.Truncate(at); err != nil {
		return err
	}
	bar, to := w.progress(), volumebackup.WritebackWriter(f, at)
	defer bar.End()
	return w.s.Host.SaveVolume(client.WithNode(ctx, w.v.Status.Node), wish, func(part host.BackupChunk) error {
		w.snapshot = cmp.Or(part.Snapshot, w.snapshot)
		n, err := to.Write(part.Data)
		at, w.written = at+int64(n), w.written+int64(n)
		bar.Show(at, " compressed")
		return err
	})
}

func (w *volumeBackup) progress() *printer.Progress {
	return &printer.Progress{Program: w.p, What: "backup of " + v1.Size(w.v.Status.Used)}
}

// removeSnapshot deletes the snapshot on the node. If that fails, the next backup does it after a day.
func (w *volumeBackup) removeSnapshot(ctx context.Context) {
	wish := host.SaveVolumeRequest{Data: v1.DataID(w.v.Metadata.Name, w.v.Metadata.UID), Snapshot: w.snapshot, Done: true}
	if err := w.s.Host.SaveVolume(client.WithNode(ctx, w.v.Status.Node), wish, func(host.BackupChunk) error { return nil }); err != nil {
		w.p.Note("the snapshot %s on node %s could not be deleted yet: %v", w.snapshot, w.v.Status.Node, err)
	}
}

// writeRemote makes the volume's node write the file, itself or to another node.
func (w *volumeBackup) writeRemote(ctx context.Context) (string, error) {
	data, at := v1.DataID(w.v.Metadata.Name, w.v.Metadata.UID), cmp.Or(w.node, w.v.Status.Node)
	part := path.Join(w.dir, volumebackup.PartialName(w.cluster, data))
	var head bytes.Buffer
	if err := w.s.Host.ReadBackup(client.WithNode(ctx, at), part, 0, &limitedBuffer{&head, 64 << 10}); err != nil && !errors.Is(err, errBufferFull) && !errors.Is(err, host.ErrNoFile) {
		return "", err
	}
	_, b, err := w.openPartial(&head, at+":"+part)
	if err != nil {
		return "", err
	}
	bar, file := w.progress(), ""
	wish := host.SaveVolumeRequest{Data: data, Snapshot: w.snapshot, Head: b.Header(), Key: b.Key(), Directory: w.dir, Node: w.node}
	err = w.s.Host.SaveVolume(client.WithNode(ctx, w.v.Status.Node), wish, func(part host.BackupChunk) error {
		w.snapshot = cmp.Or(part.Snapshot, w.snapshot)
		file, w.written = part.File, max(w.written, part.Written)
		bar.Show(part.Written, " compressed")
		return nil
	})
	bar.End()
	if errors.Is(err, host.ErrNoFile) && wish.Snapshot != "" && !w.inSet {
		w.startOver, w.snapshot = true, ""
		return w.writeRemote(ctx)
	}
	if err != nil {
		return "", err
	}
	return at + ":" + file, nil
}

var errBufferFull = errors.New("buffer full")

// limitedBuffer accepts only a certain amount of data.
type limitedBuffer struct {
	to   *bytes.Buffer
	left int
}

// Write implements io.Writer.
func (f *limitedBuffer) Write(b []byte) (int, error) {
	n, _ := f.to.Write(b[:min(len(b), f.left)])
	if f.left -= n; f.left == 0 {
		return n, errBufferFull
	}
	return n, nil
}
