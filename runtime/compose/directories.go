package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
)

// visible returns the entries of a directory, except for files like .gitkeep.
func visible(tree Tree, dir string) ([]fs.DirEntry, error) {
	all, err := tree.ReadDir(dir)
	return slices.DeleteFunc(all, func(e fs.DirEntry) bool {
		return slices.Contains([]string{".gitkeep", ".keep", ".gitignore", ".DS_Store"}, e.Name())
	}), err
}

// isConfigDir reports whether a directory follows the files of the project, instead of becoming a volume, unless
// services share it. Tasks can write to both. The choice cannot change, since projects have their data in those volumes.
func isConfigDir(target string) bool {
	return strings.HasPrefix(target, "/etc/") || strings.HasPrefix(target, "/docker-entrypoint")
}

// isWritten reports whether a service of the project keeps its data in a directory. The others then have to see what it writes.
func (c *converter) isWritten(dir string) bool {
	for _, s := range c.project.Services {
		if slices.ContainsFunc(s.Volumes, func(m types.ServiceVolumeConfig) bool {
			return m.Type == types.VolumeTypeBind && m.Source == dir && !m.ReadOnly && !isConfigDir(m.Target)
		}) {
			return true
		}
	}
	return false
}

// directory converts a directory beside the Compose file, which may be missing. near is its relative path.
func (c *converter) directory(here []string, m types.ServiceVolumeConfig, near string, out v1.Mount) (v1.Mount, bool) {
	entries, err := visible(c.tree, m.Source)
	name := c.scoped("dir-" + near)
	if len(entries) > 0 && !c.isWritten(m.Source) && !c.shareDirectory(m.Source) {
		return c.sendDirectory(here, m, near, entries)
	}
	out.Volume = name
	c.claimName(here, "volume", name, "./"+near)
	c.volume(name)
	c.dirs[near] = here
	if len(entries) == 0 && !c.isNeverFilled(m.Source) {
		c.keepOwner(&c.volumes[name].Spec, m.Source)
	}
	switch isUnreadable := err != nil && !errors.Is(err, fs.ErrNotExist); {
	case len(entries) > 0:
		c.warn(here, "is the volume %s here, which %s fills once; later changes of the files do not reach it. If tasks only read them, "+
			"write :ro", name, near)
		out.Seed = v1.VolumeSeed{Secret: name, Key: archiveKey}
		return out, c.archive(here, name, near, func() ([]byte, error) { return pack(c.tree, m.Source, ".", true) })
	case isUnreadable && c.strict: // a site would take it for empty
		c.refuse(here, "cannot read %s: %v; make it readable, or name a volume in its place", near, osfile.Cause(err))
	case isUnreadable:
		c.volumes[name].Metadata.Annotate(manifest.AnnotationUnreadable, near)
	case c.reportMissing(here, m.Source, near, name):
	case err != nil && filepath.Ext(near) != "":
		c.warn(here, "is a directory, the volume %s, since there is no %s; if you mean a file, create it", name, near)
	default:
		c.warn(here, "is the volume %s here, since other machines do not have %s", name, near)
	}
	return out, true
}

// keepOwner gives a volume the owner and mode of a directory that has no files to upload, if it exists.
func (c *converter) keepOwner(v *v1.VolumeSpec, dir string) {
	info, err := c.tree.Stat(dir)
	if err != nil {
		return
	}
	if t, ok := c.tree.(LinkTree); ok { // it must not be missing in a bundle
		t.NeedDir(dir, info.Mode())
	}
	uid, gid, hasOwner := owner(info)
	mode := uint32(info.Mode().Perm())
	if info.Mode()&fs.ModeSticky != 0 {
		mode |= 0o1000
	}
	if info.Mode()&fs.ModeSetgid != 0 {
		mode |= 0o2000
	}
	isLikeNewVolume := uid == 0 && gid == 0 && mode == 0o755
	switch {
	case !hasOwner:
		v.Owner = v1.OwnerTask
	case !isLikeNewVolume:
		v.Owner, v.Mode = fmt.Sprintf("%d:%d", uid, gid), fmt.Sprintf("%04o", mode)
	}
}

// sendDirectory converts a directory that follows its files. It is a Config if that can say all about it, and an archive otherwise.
func (c *converter) sendDirectory(here []string, m types.ServiceVolumeConfig, near string, entries []fs.DirEntry) (v1.Mount, bool) {
	out := v1.Mount{Path: m.Target}
	c.sent[near] = here
	files, plain := c.flatFiles(m.Source, entries)
	if plain {
		out.Config = c.scoped(near)
		c.claimName(here, "config", out.Config, "./"+near)
		return out, c.addFiles(here, &out, files...)
	}
	out.Secret, out.Key, out.Extract = c.scoped("dir-"+near), archiveKey, "."
	// Among mere files a link stands for its file, as it does in a Config.
	return out, c.archive(here, out.Secret, near, func() ([]byte, error) { return pack(c.tree, m.Source, ".", files == nil) })
}

// flatFiles returns the files of a directory, or nil if it has anything else. plain is set if a Config can have them: they fit, everybody
// may read them, and either all or none of them are programs.
func (c *converter) flatFiles(dir string, entries []fs.DirEntry) (files []string, plain bool) {
	info, err := c.tree.Stat(dir)
	plain = err == nil && !isSecret(info) && len(entries) <= v1.MaxKeys
	size, programs := int64(0), 0
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		if info, err = c.tree.Stat(file); err != nil || !info.Mode().IsRegular() {
			return nil, false
		}
		if info.Mode()&0o111 != 0 {
			programs++
		}
		files, size = append(files, file), size+int64(len(e.Name()))+info.Size()
		plain = plain && !isSecret(info) && dataKey(e.Name()) == e.Name() && !strings.HasPrefix(e.Name(), "..")
	}
	return files, plain && size <= v1.MaxData && (programs == 0 || programs == len(files))
}

// archive adds the Secret with the archive of near, unless another mount has done that.
func (c *converter) archive(here []string, secret, near string, pack func() ([]byte, error)) bool {
	c.claimName(here, "secret", secret, "./"+near)
	if c.secrets[secret] != nil {
		return true
	}
	data, err := pack()
	switch {
	case errors.Is(err, errTooLarge):
		c.refuse(here, "%s %v; put it into the image, or name a volume in its place and fill that: warrenctl volume import", near, err)
	case err != nil:
		c.refuse(here, "%s %v", near, err)
	default:
		c.secrets[secret] = secretOf(secret, archiveKey, data)
	}
	return err == nil
}

// checkNestedDirs finds directories inside of one that is a volume. They do not share what tasks write.
func (c *converter) checkNestedDirs() {
	for _, top := range meta.SortedKeys(c.dirs) {
		inside := func(dir string) bool {
			return dir != top && (top == "." && filepath.IsLocal(dir) || strings.HasPrefix(dir, top+"/"))
		}
		for _, dir := range meta.SortedKeys(c.dirs) {
			if inside(dir) {
				c.refuse(c.dirs[dir], "%s is inside %s, and each would be a volume of its own; name one volume, and mount it in both places", dir, top)
			}
		}
		for _, dir := range meta.SortedKeys(c.sent) {
			if inside(dir) {
				c.warn(c.sent[dir], "%s is included as it is now, and does not show what tasks write in %s", dir, top)
			}
		}
	}
}
