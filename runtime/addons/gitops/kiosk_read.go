package gitops

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
)

// read reads the directory. Messages and documents have whole paths, the listing has those within the directory, which may be moved.
func (d Kiosk) read(ctx context.Context) (manifest.Contents, error) {
	abs, err := filepath.Abs(d.Path)
	if err != nil {
		return manifest.Contents{}, err
	}
	o := loader.Options{FS: kioskFiles{os.DirFS(abs)}, Name: filepath.Base(abs), Site: loader.SiteIn(d.Sets.Store)}
	o.Decrypter = sops.WithSecret(ctx, d.Sets.Store, d.Decryption, "warren run --manifests-decryption")
	o.Site.Submitted = func(r *loader.Result) ([]meta.Object, error) { return d.submitted(ctx, r.Visited) }
	read, err := loader.Load(ctx, o, ".")
	c := manifest.Contents{Documents: read.Documents, Listing: read.Listing}
	for _, name := range read.Visited {
		c.Uses = append(c.Uses, filepath.Join(abs, name))
	}
	for i, doc := range c.Documents {
		c.Documents[i].File = filepath.Join(d.Path, doc.File)
	}
	d.locate(c.Warnings)
	if all := (*manifest.Problems)(nil); errors.As(err, &all) {
		d.locate(all.List)
	}
	return c, err
}

func (d Kiosk) locate(all []manifest.Problem) {
	for i, p := range all {
		all[i].File = filepath.Join(d.Path, p.File)
	}
}

func (d Kiosk) paths(names []string) (all []string) {
	for _, name := range names {
		all = append(all, filepath.Join(d.Path, name))
	}
	return all
}

// kioskFiles are those of the directory. The manifests directly in it may be links to anywhere, as in /etc/systemd/system: whoever has made
// these links could have written the files. Other links cannot lead out of it.
type kioskFiles struct{ fs.FS }

// Stat implements fs.StatFS. Opening a pipe would block.
func (f kioskFiles) Stat(name string) (fs.FileInfo, error) { return fs.Stat(f.FS, name) }

// ReadDir implements fs.ReadDirFS.
func (f kioskFiles) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(f.FS, name) }

// ReadLink implements fs.ReadLinkFS.
func (f kioskFiles) ReadLink(name string) (string, error) { return fs.ReadLink(f.FS, name) }

// Lstat implements fs.ReadLinkFS.
func (f kioskFiles) Lstat(name string) (fs.FileInfo, error) {
	if !strings.Contains(name, "/") && manifest.IsManifest(name) {
		return fs.Stat(f.FS, name)
	}
	return fs.Lstat(f.FS, name)
}
