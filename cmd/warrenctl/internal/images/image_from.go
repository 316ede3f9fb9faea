package images

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/imagetar"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// FromFlag returns the flag that names the archives from which deltas are made.
func FromFlag(usage string) cli.Flag {
	return &cli.StringSliceFlag{Name: "from", Usage: usage + "; can be repeated"}
}

// ScratchDir returns where to collect images: not next to them, which may be on a slow stick, and not in /tmp, which
// may be in memory.
func ScratchDir(p *ctl.Program) string {
	if _, err := os.Stat("/var/tmp"); err != nil || p.Getenv("TMPDIR") != "" {
		return p.Getenv("TMPDIR")
	}
	return "/var/tmp"
}

// Earlier has the archives of --from, without their compression.
type Earlier struct {
	Archives []*io.SectionReader

	p     *ctl.Program
	dir   string
	files []io.Closer
}

// OpenEarlier opens the archives of --from, if there are any.
func OpenEarlier(p *ctl.Program, c *cli.Context) (_ *Earlier, err error) {
	e, names := &Earlier{p: p}, c.StringSlice("from")
	if len(names) == 0 {
		return e, nil
	}
	if slices.Contains(names, ctl.Stdio) && slices.Contains(c.Args().Slice(), ctl.Stdio) {
		return nil, ctl.Usagef("only one archive can come from standard input")
	}
	if err := e.makeDir(); err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	for _, name := range names {
		_, plain, err := e.open(c.Context, name)
		if err != nil {
			e.Close()
			return nil, ArchiveError("--from "+name, 0, err)
		}
		e.Archives = append(e.Archives, plain)
	}
	return e, nil
}

func (e *Earlier) makeDir() (err error) {
	if e.dir == "" {
		e.dir, err = os.MkdirTemp(ScratchDir(e.p), "warren-from-")
	}
	return err
}

// Close closes the archives, and removes their copies.
func (e *Earlier) Close() {
	e.closeFiles()
	if e.dir != "" {
		_ = os.RemoveAll(e.dir)
	}
}

func (e *Earlier) closeFiles() {
	for _, f := range e.files {
		_ = f.Close()
	}
}

// open returns an archive as it is given, and without compression. Deltas need files, so a stream is copied.
func (e *Earlier) open(ctx context.Context, name string) (given, plain *io.SectionReader, _ error) {
	if _, err := os.Stat(name); err != nil && name != ctl.Stdio {
		return nil, nil, err
	}
	in, size, err := OpenArchive(e.p, ctx, name)
	if err != nil {
		return nil, nil, err
	}
	e.files = append(e.files, in)
	if given = (&printer.ProgressReader{Reader: in, Size: size}).Whole(); given == nil {
		if given, err = e.copy(in); err != nil {
			return nil, nil, err
		}
	}
	plain = given
	if _, err := tar.NewReader(rewound(given)).Next(); err != nil {
		r, err := ociarchive.Decompress(rewound(given))
		if err != nil {
			return nil, nil, err
		}
		defer r.Close()
		if plain, err = e.copy(r); err != nil {
			return nil, nil, err
		}
	}
	return given, plain, checkTar(plain)
}

func (e *Earlier) copy(from io.Reader) (*io.SectionReader, error) {
	f, err := os.CreateTemp(e.dir, "archive-")
	if err != nil {
		return nil, err
	}
	e.files = append(e.files, f)
	_ = os.Remove(f.Name()) // so that it goes even if the command is killed; Close does it for Windows
	size, err := io.Copy(f, from)
	if errors.Is(err, syscall.ENOSPC) {
		return nil, ctl.WithHint(err, "TMPDIR=DIR, for a directory with room for the uncompressed archive")
	}
	return io.NewSectionReader(f, 0, size), explainTruncation(err)
}

func rewound(r *io.SectionReader) io.Reader { return io.NewSectionReader(r, 0, r.Size()) }

// checkTar keeps a wrong file from causing the transfer that the user wants to avoid.
func checkTar(archive *io.SectionReader) error {
	if _, err := imagetar.Read(archive); !errors.Is(err, imagetar.ErrSparse) { // which a node can read
		return explainTruncation(err)
	}
	return nil
}

func explainTruncation(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the archive is truncated; it was not copied completely: %w", err)
	}
	return err
}

// isStreamed reports whether an archive is sent as it is read, since it would need a copy for which there is no room. A
// node's own disk has none to spare, and there is no link to save.
func (e *Earlier) isStreamed(s *client.Store, name string) bool {
	info, err := os.Stat(name)
	switch {
	case len(e.Archives) > 0:
		return false
	case name == ctl.Stdio:
	case err != nil: // that way has the hints
		return true
	case info.Mode().IsRegular() && isTar(name):
		return false
	}
	if strings.HasPrefix(s.Target(), "unix://") && strings.HasSuffix(s.Target(), "/warren.sock") {
		return true
	}
	if err := e.makeDir(); err != nil {
		e.p.Note("the whole archive is sent: %v", err)
		return true
	}
	return false
}

func isTar(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = tar.NewReader(f).Next()
	return err == nil
}

// importArchive sends what the node lacks of an archive, with deltas if there are earlier ones, and says how much that was.
func (e *Earlier) importArchive(ctx context.Context, s *client.Store, name string, o host.ImportOptions) ([]host.Image, error) {
	if e.isStreamed(s, name) {
		return importArchive(e.p, ctx, s, name, o)
	}
	// Copying a large archive takes a while, and would use up standard input, so a node that is away is reported first.
	if _, err := os.Stat(name); err == nil || name == ctl.Stdio {
		if _, err := s.Info(ctx); client.IsUnreachable(err) || ctx.Err() != nil {
			return nil, ArchiveError("import "+name, 0, cmp.Or(ctx.Err(), err))
		}
	}
	archive := &Earlier{p: e.p, dir: e.dir}
	defer archive.closeFiles() // the next archive needs the room
	given, plain, err := archive.open(ctx, name)
	if err != nil {
		return nil, ArchiveError("import "+name, 0, err)
	}
	progress := printer.Progress{Program: e.p, What: name}
	images, transfer, err := s.Host.ImportWithDeltas(ctx, client.DeltaImport{
		Archive: given, Plain: plain, Earlier: e.Archives, TempDir: e.dir,
		Reached: func(position, size int64) { progress.Show(position, " of "+v1.Size(meta.Bytes(size))) },
		SendsWhole: func(what string, cause error) {
			progress.End()
			e.p.Note("%s is sent without a delta: %v", what, cause)
		},
	}, o)
	progress.End()
	switch {
	case err != nil:
		return nil, ArchiveError("import "+name, given.Size(), err)
	case len(e.Archives) == 0:
		e.p.Note("sent %s for an archive of %s", v1.Size(meta.Bytes(transfer.Sent)), v1.Size(meta.Bytes(given.Size())))
	default:
		e.p.Printf("sent %s; deltas saved %s\n", v1.Size(meta.Bytes(transfer.Sent)), v1.Size(meta.Bytes(transfer.Saved)))
	}
	return images, nil
}
