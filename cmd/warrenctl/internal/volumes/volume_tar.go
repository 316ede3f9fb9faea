package volumes

import (
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store/durable"
	"warren.io/warren/runtime/volumebackup"
	"warren.io/warren/runtime/volumebackup/volumetar"
)

// Import and export are a restore and a backup with a key that is used once, converted from and to tar on this machine.

func volumeImportCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "replace the data with a directory or a tar archive; the current data becomes a snapshot", ArgsUsage: "VOLUME DIR|TAR|-",
		Description: "Owners, modes, links and extended attributes are kept. When everything has arrived, the tasks that use the volume are stopped and\n" +
			"started with the new data. Nothing may write to DIR meanwhile. The volume is created if it does not exist.\n" +
			"If an archive does not list its top directory, that directory keeps its owner and mode; in a new volume it gets the owner of the files.",
		Flags:  []cli.Flag{dataNodeFlag(), ctl.TimeoutFlag(untilReplaced)},
		Action: p.Action(importVolume),
	}
}

func volumeExportCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "write the data, as it is at one point in time, as a tar archive", ArgsUsage: "VOLUME",
		Description: "Tasks keep running. The archive is not encrypted. Each large file passes through TMPDIR on this machine.\n" +
			"A FILE that ends with .gz or .tgz is compressed with gzip, one that ends with .zst with zstd.",
		Flags:  []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write to this `FILE` (default: standard output)"}, stopTasksFlag()},
		Action: p.Action(exportVolume),
	}
}

func importVolume(p *ctl.Program, c *cli.Context) error {
	if c.NArg() != 2 {
		return ctl.WithHint(ctl.Usagef("missing volume or source"), "warrenctl volume import VOLUME DIR|TAR|-")
	}
	name, _, err := parseVolumeArg(c.Args().Slice()[:1])
	if err != nil {
		return err
	}
	from := c.Args().Get(1)
	if _, err := os.Stat(from); err != nil && from != "-" {
		return err
	}
	s, err := p.Dial(p.ReadClientFlags(c))
	if err != nil {
		return err
	}
	t, err := findTarget(c.Context, s, name, c.String("node"), "")
	data := ""
	if err == nil {
		data, err = sendTree(p, client.WithNode(c.Context, t.node), s, t.volume, from)
	}
	if from == "-" {
		from = "standard input"
	}
	if err == nil {
		err = t.put(p, c, s, data, from)
	}
	if err != nil {
		return fmt.Errorf("volume import %s: %w", name, err)
	}
	p.Printf("volume/%s imported from %s\n", name, from)
	return nil
}

// sendTree sends a directory or an archive to a node, and returns the name of the data there.
func sendTree(p *ctl.Program, ctx context.Context, s *client.Store, v *v1.Volume, from string) (string, error) {
	volume, remark := v.Metadata.Name, make(chan string, 1)
	blocks, err := encryption.NewBlocks(rand.Text())
	if err != nil {
		return "", err
	}
	// Data that is damaged has no owner worth keeping, and a node that does not answer fails the transfer.
	has, _ := s.Host.HasData(ctx, v1.DataID(volume, v.Metadata.UID))
	root := func(o *volumetar.Owner) { remark <- chooseRoot(o, has.Root) }
	to := host.PutBackupRequest{Data: stagedID(volume, blocks.Header()), Head: blocks.Header(), Key: blocks.Key()}
	err = sendStream(p, ctx, s, "import", to, func(w io.Writer, first uint32) (err error) {
		src := volumebackup.Source{About: volumebackup.About{Volume: volume, Created: time.Now()}, Blocks: blocks, First: first}
		if from == "-" {
			_, err = volumetar.FromTar(ctx, w, src, p.In, root)
		} else {
			_, err = volumetar.FromPath(ctx, w, src, from, root)
		}
		return err
	})
	if err == nil && len(remark) > 0 {
		p.Note("%s", <-remark)
	}
	return to.Data, err
}

// sendStream sends a node the backup that write makes, from a block on.
func sendStream(p *ctl.Program, ctx context.Context, s *client.Store, what string, to host.PutBackupRequest,
	write func(w io.Writer, first uint32) error) error {
	bar, sent := &printer.Progress{Program: p, What: what}, int64(0)
	defer bar.End()
	failed := make(chan error, 1)
	_, err := s.Host.PutBackup(ctx, to, func(next uint32) (io.ReadCloser, error) {
		in, out := io.Pipe()
		go func() {
			err := write(out, next)
			if err != nil && !errors.Is(err, io.ErrClosedPipe) {
				failed <- err
			}
			_ = out.CloseWithError(err) // always returns nil
		}()
		return struct {
			io.Reader
			io.Closer
		}{countingReader{in, &sent, bar}, in}, nil
	})
	select {
	case err = <-failed: // the node only knows that the data was cut short
	default:
	}
	return err
}

// chooseRoot decides who owns the top directory if an archive does not list it, and describes that. was is nil for a volume without data.
func chooseRoot(o *volumetar.Owner, was *host.Ownership) string {
	how := "gets"
	if was != nil {
		*o, how = volumetar.Owner(*was), "keeps"
	}
	return fmt.Sprintf("the archive does not list its top directory, which %s the owner %d:%d and the mode %04o; tar -C DIR . includes it",
		how, o.UID, o.GID, o.Mode)
}

func exportVolume(p *ctl.Program, c *cli.Context) error {
	name, more, err := parseVolumeArg(c.Args().Slice())
	file := cmp.Or(c.String("output"), "-")
	switch {
	case err != nil:
		return err
	case more != "":
		return ctl.WithHint(ctl.Usagef("unexpected argument %q", more), "warrenctl volume export %s -o FILE", name)
	case file == "-" && p.OutIsTerminal():
		return ctl.WithHint(ctl.Usagef("cannot write a tar archive to a terminal"), "warrenctl volume export %s -o %[1]s.tar", name)
	case ctl.IsDir(file):
		return ctl.Usagef("%s is a directory; name a file in it", file)
	case slices.Contains([]string{".xz", ".txz", ".bz2", ".tbz2", ".zip"}, filepath.Ext(file)):
		return ctl.Usagef("cannot write %s files; use .tar, .tar.gz or .tar.zst", filepath.Ext(file))
	}
	out, err := p.ClaimOutput(file)
	if err != nil {
		return err
	}
	defer out.Release()
	file = out.Path
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	v, err := volumeWithData(c.Context, s, name)
	if err != nil {
		return err
	}
	err = duringBackup(p, c.Context, s, v, c.Bool("stop-tasks"), func() (string, error) {
		if file == "-" {
			return v1.NoBackupFile, receiveTar(p, c.Context, s, v, p.Out)
		}
		return v1.NoBackupFile, WriteArchive(file, func(w io.Writer) error { return receiveTar(p, c.Context, s, v, w) })
	})
	if err != nil {
		return withStopHint(c, fmt.Errorf("volume export %s: %w", name, err))
	}
	return nil
}

// WriteArchive writes a file that is compressed as its name says, and appears when it is complete.
func WriteArchive(file string, write func(io.Writer) error) error {
	return writeWhole(file, func(w io.Writer) error { return compressAs(file, w, write) })
}

// compressAs compresses what write writes as the name of a file says.
func compressAs(file string, w io.Writer, write func(io.Writer) error) (err error) {
	var z io.WriteCloser
	switch filepath.Ext(file) {
	case ".gz", ".tgz":
		z = gzip.NewWriter(w)
	case ".zst", ".tzst":
		if z, err = zstd.NewWriter(w); err != nil {
			return err
		}
	default:
		return write(w)
	}
	return errors.Join(write(z), z.Close())
}

// writeWhole writes a file that appears when it is complete. Devices and pipes are written directly.
func writeWhole(file string, write func(io.Writer) error) error {
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		f, err := os.OpenFile(file, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(f), f.Close())
	}
	f, err := os.CreateTemp(filepath.Dir(file), "."+filepath.Base(file)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(f.Name(), file), durable.SyncDir(filepath.Dir(file)))
}

// receiveTar converts a backup while it arrives.
func receiveTar(p *ctl.Program, ctx context.Context, s *client.Store, v *v1.Volume, w io.Writer) error {
	blocks, err := encryption.NewBlocks(rand.Text())
	if err != nil {
		return err
	}
	backup := &volumeBackup{p: p, s: s, v: v}
	wish := host.SaveVolumeRequest{Data: v1.DataID(v.Metadata.Name, v.Metadata.UID), Head: blocks.Header(), Key: blocks.Key()}
	in, out := io.Pipe()
	saved := make(chan error, 1)
	go func() {
		err := s.Host.SaveVolume(client.WithNode(ctx, v.Status.Node), wish, func(part host.BackupChunk) error {
			backup.snapshot = cmp.Or(part.Snapshot, backup.snapshot)
			_, err := out.Write(part.Data)
			return err
		})
		_ = out.CloseWithError(err) // always returns nil
		saved <- err
	}()
	r, err := volumebackup.OpenWithKey(in, blocks.Key())
	if err == nil {
		_, err = volumetar.ToTar(ctx, w, r, "")
	}
	_ = in.Close()
	if failed := <-saved; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		err = failed
	}
	if backup.snapshot != "" {
		backup.removeSnapshot(ctx)
	}
	return err
}
