package images

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/treetar"
)

func importImages(p *ctl.Program, c *cli.Context, s *client.Store) error {
	switch {
	case !c.Args().Present():
		return ctl.WithHint(ctl.Usagef("missing archive"), "warrenctl image import FILE.tar")
	case c.String("name") != "" && c.Args().Len() > 1:
		return ctl.Usagef("--name works only with a single archive")
	case c.Bool("all") && c.String("node") != "":
		return ctl.Usagef("use either --all or --node")
	case c.IsSet("from") && c.String("node") != "":
		return ctl.WithHint(ctl.Usagef("--from does not work with --node, since a manager passes no deltas on"),
			"the same command without --node; other nodes copy the image when they need it")
	}
	o := host.ImportOptions{Pin: c.Bool("pin"), Name: c.String("name")}
	if !c.Bool("all") {
		return importArchives(p, c, s, o, func(images []host.Image) { printImported(p, images, o) })
	}
	others, err := newImageCopies(p, c.Context, s, o)
	if err != nil {
		return err
	}
	err = importArchives(p, c, s, o, others.begin)
	return errors.Join(err, others.wait())
}

// importArchives imports all archives in the arguments on one node, and calls done after each.
func importArchives(p *ctl.Program, c *cli.Context, s *client.Store, o host.ImportOptions,
	done func([]host.Image)) error {
	earlier, err := OpenEarlier(p, c)
	if err != nil {
		return err
	}
	defer earlier.Close()
	for _, name := range c.Args().Slice() {
		images, err := earlier.importArchive(c.Context, s, name, o)
		if err != nil {
			return err
		}
		done(images)
	}
	return nil
}

// Import imports the only image of an archive under a name, with deltas from the archives of --from.
func Import(p *ctl.Program, c *cli.Context, s *client.Store, archive, name string) error {
	earlier, err := OpenEarlier(p, c)
	if err != nil {
		return err
	}
	defer earlier.Close()
	o := host.ImportOptions{Name: name}
	images, err := earlier.importArchive(c.Context, s, archive, o)
	if err != nil {
		return err
	}
	printImported(p, images, o)
	return nil
}

func printImported(p *ctl.Program, images []host.Image, o host.ImportOptions) {
	for _, i := range images {
		p.Printf("image %s imported%s\n", i.Name, ctl.When(o.Pin, " and pinned"))
		if strings.HasPrefix(i.Name, "sha256:") {
			p.Note("the archive does not name this image; to name it: warrenctl image tag %s NAME:TAG", i.Name)
		}
	}
}

func importArchive(p *ctl.Program, ctx context.Context, s *client.Store, name string, o host.ImportOptions) ([]host.Image, error) {
	in, size, err := OpenArchive(p, ctx, name)
	if err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	r := &printer.ProgressReader{Reader: in, Progress: printer.Progress{Program: p, What: name}, Size: size}
	images, err := s.Host.ImportImage(ctx, r, o)
	_ = in.Close()
	r.End()
	if err != nil {
		return nil, ArchiveError("import "+name, size, err)
	}
	return images, nil
}

// OpenArchive opens a file, standard input or a directory as an archive. The size is 0 if it is unknown.
func OpenArchive(p *ctl.Program, ctx context.Context, name string) (in io.ReadCloser, size int64, err error) {
	if name == ctl.Stdio {
		return io.NopCloser(p.In), 0, nil
	}
	f, err := os.Open(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && strings.Contains(name, "://"):
		return nil, 0, ctl.WithHint(err, "curl -fL %s | warrenctl image import -", name)
	case errors.Is(err, fs.ErrNotExist) && !strings.Contains(name, ".tar"):
		return nil, 0, ctl.WithHint(err, "docker save IMAGE | warrenctl image import -; nodes pull the images of services automatically")
	case err != nil:
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil || !info.IsDir() {
		return f, info.Size(), err
	}
	_ = f.Close()
	if err := checkImageDir(name); err != nil {
		return nil, 0, err
	}
	in, err = treetar.Stream(ctx, name)
	return in, 0, err
}

// checkImageDir reports a directory that is neither an OCI layout nor an unpacked archive of docker save.
func checkImageDir(name string) error {
	if _, err := os.Stat(filepath.Join(name, "index.json")); err == nil {
		return nil
	}
	manifest, err := os.ReadFile(filepath.Join(name, "manifest.json"))
	switch {
	case err != nil:
		return ctl.WithHint(fmt.Errorf("%s does not contain an image: it has no index.json", name), "skopeo copy docker://IMAGE oci:%s", name)
	case bytes.HasPrefix(bytes.TrimSpace(manifest), []byte("{")):
		name = filepath.Clean(name)
		return ctl.WithHint(fmt.Errorf("%s is in the dir format of skopeo, not an OCI layout", name), "skopeo copy dir:%s oci:%s-oci:NAME:TAG",
			name, name)
	}
	return nil
}

// ArchiveError says what is wrong with an archive of size bytes that could not be read.
func ArchiveError(what string, size int64, err error) error {
	said := err.Error()
	if strings.Contains(said, "archive/tar: ") || strings.Contains(said, "unrecognized image format") || strings.Contains(said, "untar manifest") ||
		strings.Contains(said, io.ErrUnexpectedEOF.Error()) && size > 0 && size < 1024 { // shorter than the smallest archive, so it was not truncated
		return ctl.WithHint(fmt.Errorf("%s: not an image archive", what),
			"docker save IMAGE > FILE.tar, or skopeo copy docker://IMAGE oci-archive:FILE.tar")
	}
	return fmt.Errorf("%s: %w", what, err)
}
