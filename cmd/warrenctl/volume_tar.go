package warrenctl

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/volumebackup"
	"warren.io/warren/runtime/volumetar"
)

// Import and export are a restore and a backup with a key that is used once, converted from and to tar on this machine.

func volumeImportCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "replace the data by a directory or a tar archive; the present data becomes a snapshot", ArgsUsage: "VOLUME DIR|TAR|-",
		Description: "Owners, modes, links and extended attributes are kept. When all has arrived, the tasks that use the volume are stopped and\n" +
			"started with the new data. Nothing may write to DIR meanwhile. The volume is created if it does not exist.",
		Flags:  []cli.Flag{dataNodeFlag(), timeoutFlag(untilReplaced)},
		Action: p.action(importVolume),
	}
}

func volumeExportCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "write the data, as it is at one point in time, as a tar archive", ArgsUsage: "VOLUME",
		Description: "Tasks keep running. The archive is not encrypted. Each large file passes through TMPDIR on this machine.",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write to this `FILE` (default: standard output)"}, stopTasksFlag()},
		Action:      p.action(exportVolume),
	}
}

func importVolume(p *program, c *cli.Context) error {
	if c.NArg() != 2 {
		return withHint(usagef("missing volume or source"), "warrenctl volume import VOLUME DIR|TAR|-")
	}
	name, _, err := parseVolumeArg(c.Args().Slice()[:1])
	if err != nil {
		return err
	}
	from := c.Args().Get(1)
	if _, err := os.Stat(from); err != nil && from != "-" {
		return err
	}
	s, err := p.dial(p.readClientFlags(c))
	if err != nil {
		return err
	}
	t, err := findTarget(c.Context, s, name, c.String("node"), "")
	if err == nil {
		err = t.site.checkRelease(t.node)
	}
	data := ""
	if err == nil {
		data, err = sendTree(p, client.WithNode(c.Context, t.node), s, name, from)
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
	p.printf("volume/%s imported from %s\n", name, from)
	return nil
}

// sendTree sends a directory or an archive to a node, and returns the name of the data there.
func sendTree(p *program, ctx context.Context, s *client.Store, volume, from string) (string, error) {
	blocks, err := encryption.NewBlocks(rand.Text())
	if err != nil {
		return "", err
	}
	bar, sent := &progress{p: p, what: "import"}, int64(0)
	defer bar.end()
	to := host.PutBackupRequest{Data: stagedID(volume, blocks.Header()), Head: blocks.Header(), Key: blocks.Key()}
	failed := make(chan error, 1)
	_, err = s.Host.PutBackup(ctx, to, func(next uint32) (io.ReadCloser, error) {
		src := volumebackup.Source{About: volumebackup.About{Volume: volume}, Blocks: blocks, First: next}
		in, out := io.Pipe()
		go func() {
			var err error
			if from == "-" {
				_, err = volumetar.FromTar(ctx, out, src, p.in)
			} else {
				_, err = volumetar.FromPath(ctx, out, src, from)
			}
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
	return to.Data, err
}

func exportVolume(p *program, c *cli.Context) error {
	name, more, err := parseVolumeArg(c.Args().Slice())
	file := cmp.Or(c.String("output"), "-")
	switch {
	case err != nil:
		return err
	case more != "":
		return withHint(usagef("unexpected argument %q", more), "warrenctl volume export %s -o FILE", name)
	case file == "-" && p.outIsTerminal():
		return withHint(usagef("a tar archive is not for a terminal"), "warrenctl volume export %s -o %[1]s.tar", name)
	case isDir(file):
		return usagef("%s is a directory; name a file in it", file)
	}
	s, err := p.client(c)
	if err != nil {
		return err
	}
	v, err := volumeWithData(c.Context, s, name)
	if err != nil {
		return err
	}
	err = duringBackup(p, c.Context, s, v, c.Bool("stop-tasks"), func() (string, error) {
		if file == "-" {
			return v1.NoBackupFile, receiveTar(p, c.Context, s, v, p.out)
		}
		return v1.NoBackupFile, writeWhole(file, func(w io.Writer) error { return receiveTar(p, c.Context, s, v, w) })
	})
	if err != nil {
		return withStopHint(c, fmt.Errorf("volume export %s: %w", name, err))
	}
	return nil
}

func (p *program) outIsTerminal() bool {
	w, ok := p.out.(*terminalWriter)
	return ok && w.terminal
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
func receiveTar(p *program, ctx context.Context, s *client.Store, v *v1.Volume, w io.Writer) error {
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
