package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
)

// A directory of the project is uploaded. If tasks may have written it, the upload is merged into a volume, which all
// that mount the directory share. Otherwise each task has the upload itself, on any node.

// dirName returns the name of the Secret with the files of a directory, and that of its volume.
func (c *converter) dirName(dir string) string {
	near, _ := c.relative(dir)
	return c.scoped("dir-" + near)
}

func isBelow(name, dir string) bool {
	return strings.HasPrefix(name, strings.TrimSuffix(dir, string(filepath.Separator))+string(filepath.Separator))
}

// volumeDirs returns the directories that have a volume, sorted. The services of other profiles count, too, so that
// enabling one moves no data.
func (c *converter) volumeDirs() []string {
	if c.dirs != nil {
		return c.dirs
	}
	var mounted, written []string
	for _, s := range c.project.AllServices() {
		for _, m := range s.Volumes {
			if m.Type != types.VolumeTypeBind || !c.isProjectDir(m.Source) {
				continue
			}
			if mounted = append(mounted, m.Source); !m.ReadOnly {
				written = append(written, m.Source)
			}
		}
	}
	deployed := c.deployedDirs(mounted)
	c.dirs = slices.Concat([]string{}, written, deployed)
	for _, dir := range mounted {
		_, err := c.tree.ReadDir(dir)
		needsImport := errors.Is(err, fs.ErrPermission)
		if needsImport || slices.ContainsFunc(slices.Concat(written, deployed), func(top string) bool { return isBelow(dir, top) }) {
			c.dirs = append(c.dirs, dir)
		}
	}
	slices.Sort(c.dirs)
	c.dirs = append([]string{}, slices.Compact(c.dirs)...)
	return c.dirs
}

// isProjectDir reports whether a path is a directory beside the Compose file, or would become one in Docker.
func (c *converter) isProjectDir(name string) bool {
	if _, inside := c.relative(name); !inside {
		return false
	}
	info, err := c.tree.Stat(name)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir()
}

// deployedDirs returns the directories at or below some for which the cluster has a volume. What tasks have written
// there must not disappear with the mount through which they did.
func (c *converter) deployedDirs(mounted []string) (dirs []string) {
	if c.deployed == nil || len(mounted) == 0 {
		return nil
	}
	for _, v := range c.deployed() {
		recorded := filepath.Join(c.project.WorkingDir, filepath.FromSlash(composename.OriginOf(v).Source))
		for _, dir := range mounted {
			if composename.OriginOf(v).IsDirectory() && isBelow(recorded, dir) {
				dir = recorded
			}
			if v.Metadata.Name == c.dirName(dir) && v.Metadata.Deleted.IsZero() && c.isProjectDir(dir) {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// nestedVolumes returns the directories with a volume below one, relative to it.
func (c *converter) nestedVolumes(dir string) (names []string) {
	for _, inner := range c.volumeDirs() {
		if rel, err := filepath.Rel(dir, inner); err == nil && isBelow(inner, dir) {
			names = append(names, filepath.ToSlash(rel))
		}
	}
	return names
}

// mountNestedVolumes lets a service see what others write below the directories that it mounts.
func (c *serviceConverter) mountNestedVolumes() {
	own := slices.Clone(c.spec.Mounts)
	for _, m := range c.in.Volumes {
		if m.Type != types.VolumeTypeBind || !c.isProjectDir(m.Source) {
			continue
		}
		for _, name := range c.nestedVolumes(m.Source) {
			target := path.Join(m.Target, name)
			covers := func(other v1.Mount) bool {
				return len(other.Target()) > len(path.Clean(m.Target)) && strings.HasPrefix(target+"/", other.Target()+"/")
			}
			if slices.ContainsFunc(own, covers) {
				continue
			}
			here, dir := at("services", c.in.Name, "volumes", m.Target), filepath.Join(m.Source, filepath.FromSlash(name))
			if out, ok := c.volumeDirectory(here, dir, v1.Mount{Path: target, ReadOnly: m.ReadOnly}); ok {
				c.spec.Mounts = append(c.spec.Mounts, out)
			}
		}
	}
}

// directory converts the mount of a directory beside the Compose file, which may be missing.
func (c *converter) directory(here []string, dir string, out v1.Mount) (v1.Mount, bool) {
	near, _ := c.relative(dir)
	_, err := c.tree.Stat(dir)
	isMissing, isVolume := errors.Is(err, fs.ErrNotExist), slices.Contains(c.volumeDirs(), dir)
	switch {
	case isMissing && !isVolume && c.strict: // as after it was renamed
		c.refuse(here, "there is no directory %s; if it is meant to be empty, create it with a file .gitkeep", near)
		return out, false
	case isMissing && (!isVolume || filepath.Ext(near) != ""):
		c.warn(here, "there is no %s, so tasks find an empty directory there; create it", near)
	}
	if isVolume {
		return c.volumeDirectory(here, dir, out)
	}
	files, ok := c.uploadDir(here, dir)
	return v1.Mount{Path: out.Path, Secret: files.secret, Key: files.key, Extract: ".", ArchiveImage: files.image}, ok
}

func (c *converter) volumeDirectory(here []string, dir string, out v1.Mount) (v1.Mount, bool) {
	near, _ := c.relative(dir)
	out.Volume = c.dirName(dir)
	c.claimName(here, "volume", out.Volume, "./"+near)
	v := c.volume(out.Volume)
	entries, err := visible(c.tree, dir)
	isUnreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	switch {
	case len(entries) > 0:
		files, ok := c.uploadDir(here, dir)
		out.Seed, out.ArchiveImage = v1.VolumeSeed{Secret: files.secret, Key: files.key, Follow: true}, files.image
		return out, ok
	case isUnreadable && c.strict: // a site would take it for empty
		c.refuse(here, "cannot read %s: %v; make it readable, or name a volume in its place", near, osfile.Cause(err))
	case isUnreadable:
		v.Metadata.Annotate(manifest.AnnotationUnreadable, near)
	}
	// Without a seed nothing is removed from the volume unasked: another checkout may lack the data that the first has uploaded.
	out.NoCopy = true
	c.keepOwner(&v.Spec, dir)
	return out, true
}

// visible returns the entries of a directory, except for files like .gitkeep.
func visible(tree Tree, dir string) ([]fs.DirEntry, error) {
	all, err := tree.ReadDir(dir)
	return slices.DeleteFunc(all, func(e fs.DirEntry) bool {
		return slices.Contains([]string{".gitkeep", ".keep", ".gitignore", ".DS_Store"}, e.Name())
	}), err
}

// keepOwner gives a volume the owner and mode of a directory that has no files to upload, if it exists. Otherwise the volume
// is the task's: Docker would give the directory to root, but the user could change that.
func (c *converter) keepOwner(v *v1.VolumeSpec, dir string) {
	info, err := c.tree.Stat(dir)
	if err != nil {
		v.Owner = v1.OwnerTask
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
