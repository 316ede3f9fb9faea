package sitebackups

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/imagechoice"
)

// images returns the images that no registry has. One that this manager lacks does not hold up the others, unless the
// newest backup has it: a recovery takes the newest, and that may be the last copy.
func (n *Node) images(ctx context.Context, has repository.Inventory) (c content, err error) {
	if n.Recovered != nil && !chans.Wait(ctx, n.Recovered) {
		return content{}, ctx.Err()
	}
	saved := newestMeta(slices.Concat(has.Kept, has.Foreign)).Images
	wanted, err := n.importedImages(ctx, saved)
	if err != nil || slices.Equal(wanted, newestMeta(has.Kept).Images) {
		return content{}, err
	}
	machine, err := n.Machine()
	if err != nil {
		return content{}, err
	}
	present, err := machine.ListImages(ctx)
	if err != nil {
		return content{}, err
	}
	var names []string
	for _, image := range wanted {
		if hasImage(present, image) {
			names = append(names, exportName(image))
			c.meta.Images = append(c.meta.Images, image)
			continue
		}
		c.incomplete = fmt.Errorf("manager %s does not have image %s; import it again, or remove it", n.Name(), image.Name)
		if isSuperseded(image) {
			c.incomplete = fmt.Errorf("manager %s does not have image %s, which is in use; import it again, or update what runs it", n.Name(), image.Name)
		}
		if slices.ContainsFunc(saved, func(x v1.ImageCopySpec) bool {
			return x.Name == image.Name || isSuperseded(image) && x.Digest == image.Digest
		}) {
			return content{}, c.incomplete
		}
	}
	if len(names) == 0 || slices.Equal(c.meta.Images, newestMeta(has.Kept).Images) {
		return c, nil
	}
	c.source = repository.Streams(repository.Stream{Name: restore.ImagesFile, Write: func(w io.Writer) error {
		from, to := io.Pipe()
		defer from.Close()
		go func() { _ = to.CloseWithError(machine.ExportImages(ctx, to, names, nil)) }()
		return align(w, from)
	}})
	return c, nil
}

// isSuperseded reports whether only its digest names an image. A node finds it by that, under whatever name it has it.
func isSuperseded(image v1.ImageCopySpec) bool { return v1.ImageDigest(image.Name) != "" }

func exportName(image v1.ImageCopySpec) string {
	if isSuperseded(image) {
		return image.Digest
	}
	return image.Name
}

func hasImage(present []host.Image, image v1.ImageCopySpec) bool {
	return slices.ContainsFunc(present, func(x host.Image) bool {
		named := x.Name == image.Name || exportName(image) == image.Digest
		return named && x.Digest == image.Digest && x.Status == ""
	})
}

// importedImages returns what the imported tags mean, and the earlier imports that are in use. Those stay in the backup
// when their tag is removed, so saved has the images of the last one.
func (n *Node) importedImages(ctx context.Context, saved []v1.ImageCopySpec) ([]v1.ImageCopySpec, error) {
	cluster, err := n.Store()
	if err != nil {
		return nil, err
	}
	objects, err := manifest.ListKinds(ctx, cluster, imagechoice.KindsWithImports()...)
	return append(imagechoice.ImportRecords(objects), imagechoice.Superseded(objects, saved)...), err
}

// align copies an OCI archive so that each large file begins with a block. A layer then has the same blocks in every
// archive, and is stored once.
func align(to io.Writer, from io.Reader) error {
	const record = 512
	written := &counter{to: to}
	in, out := tar.NewReader(from), tar.NewWriter(written)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, from) // a failed export ends its archive properly, too
			return errors.Join(err, out.Close())
		}
		if err != nil {
			return err
		}
		if h.Size > blocks.Size {
			// The padding is a comment between two headers. Its key and its length fit into half a record.
			padding := blocks.Size - (written.bytes+2*record)%blocks.Size
			h.Format = tar.FormatPAX
			h.PAXRecords = map[string]string{"comment": strings.Repeat(" ", int(padding-record/2))}
		}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.CopyN(out, in, h.Size); err != nil {
			return err
		}
		if err := out.Flush(); err != nil {
			return err
		}
	}
}

type counter struct {
	to    io.Writer
	bytes int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.bytes += int64(n)
	return n, err
}
