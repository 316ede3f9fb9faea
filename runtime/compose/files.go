package compose

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// dockerSockets are the sockets of container engines.
var dockerSockets = []string{"/var/run/docker.sock", "/run/docker.sock", "/run/podman/podman.sock"}

// timezoneFiles contain the time zone of a machine. Tasks get those of this machine.
var timezoneFiles = []string{"/etc/localtime", "/etc/timezone"}

// bind converts a bind mount. Files next to the Compose file do not exist on other machines: read-only ones become a Config, and an
// empty directory that a task may write becomes a volume. Other paths are those of the node.
func (c *converter) bind(here []string, m types.ServiceVolumeConfig, out v1.Mount) (v1.Mount, bool) {
	near, err := filepath.Rel(c.project.WorkingDir, m.Source)
	inside := err == nil && (filepath.IsLocal(near) || c.sources.writes(near))
	info, err := c.tree.Stat(m.Source)
	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case slices.Contains(dockerSockets, m.Source):
		c.refuse(here, "there is no Docker here that it could speak to")
		return out, false
	case slices.Contains(timezoneFiles, m.Source):
		if err != nil {
			c.warn(here, "is left out, since it is not there; set TZ in environment")
			return out, false
		}
		near = filepath.Base(m.Source)
	case !inside:
		out.HostPath = m.Source
		c.warn(here, "%s is that of the node where the task runs, which has to allow it: warren run --allow-host-path %s", m.Source, m.Source)
		return out, true
	case missing && filepath.Ext(near) != "" && filepath.Ext(near) == filepath.Ext(m.Target):
		c.refuse(here, "there is no file %s", near)
		return out, false
	case err != nil && !missing:
		c.refuse(here, "%v", cause(err))
		return out, false
	}
	if missing || info.IsDir() && len(c.visible(m.Source)) == 0 {
		out.Volume = truncateName(c.name("dir-" + near))
		c.claimName(here, "volume", out.Volume, "./"+near)
		c.volume(out.Volume)
		c.dirs[near] = here
		c.warn(here, "is the volume %s here, since other machines do not have %s", out.Volume, near)
		return out, true
	}
	out.ReadOnly = false // a Config is always read-only
	out.Config = truncateName(c.name(near))
	c.claimName(here, "config", out.Config, "./"+near)
	if !info.IsDir() {
		out.Key = dataKey(near)
		if !m.ReadOnly {
			c.warn(here, "comes along as the config %s, which the task can only read", out.Config)
		}
		if isSecret(info) {
			return c.secretFile(here, out, m.Source, info)
		}
		return out, c.addFiles(here, &out, m.Source)
	}
	return out, c.directory(here, &out, m)
}

// secretFile converts a file that only its owner can read to a secret with the same owner.
func (c *converter) secretFile(here []string, out v1.Mount, file string, info fs.FileInfo) (v1.Mount, bool) {
	data, err := c.tree.ReadFile(file)
	if err != nil || len(data) > v1.MaxData {
		c.refuse(here, "is not a file of at most %s: %v", meta.Bytes(v1.MaxData), cause(err))
		return out, false
	}
	out.Secret, out.Config, out.Mode = out.Config, "", fmt.Sprintf("%04o", info.Mode().Perm())
	if uid, gid, ok := owner(info); ok {
		out.UID, out.GID = &uid, &gid
	}
	c.secrets[out.Secret] = secretOf(out.Secret, out.Key, data)
	return out, true
}

func secretOf(name, key string, data []byte) *v1.Secret {
	o := meta.New[v1.Secret](name)
	o.Spec.Put(key, data)
	return o
}

// visible returns the entries of a directory, except for files like .gitkeep.
func (c *converter) visible(dir string) []fs.DirEntry {
	all, _ := c.tree.ReadDir(dir)
	return slices.DeleteFunc(all, func(e fs.DirEntry) bool {
		return slices.Contains([]string{".gitkeep", ".keep", ".gitignore", ".DS_Store"}, e.Name())
	})
}

// isConfigDir reports whether programs only read files in a directory.
func isConfigDir(target string) bool {
	return strings.HasPrefix(target, "/etc/") || strings.HasPrefix(target, "/docker-entrypoint")
}

func (c *converter) directory(here []string, out *v1.Mount, m types.ServiceVolumeConfig) bool {
	near, _ := filepath.Rel(c.project.WorkingDir, m.Source)
	if !m.ReadOnly && !isConfigDir(m.Target) {
		c.refuse(here, "%s has files that the task may write, which other machines do not have; if it only reads them, write :ro, else name a volume in its place, and copy them: "+
			"warrenctl cp %s/. TASK:%s", near, near, m.Target)
		return false
	}
	var files []string
	for _, e := range c.visible(m.Source) {
		if e.IsDir() {
			c.refuse(here, "%s has folders in it, and only files come along; mount each folder, or name a volume in its place, and copy them: warrenctl cp %s/. TASK:%s", near, near, m.Target)
			return false
		}
		if dataKey(e.Name()) != e.Name() {
			c.refuse(here, "%s/%s cannot come along by this name; letters, digits, '-', '_' and '.' are allowed", near, e.Name())
			return false
		}
		files = append(files, filepath.Join(m.Source, e.Name()))
	}
	return c.addFiles(here, out, files...)
}

// addFiles adds files to the config of a mount.
func (c *converter) addFiles(here []string, out *v1.Mount, files ...string) bool {
	if c.configs[out.Config] == nil {
		c.configs[out.Config] = meta.New[v1.Config](out.Config)
	}
	size := int64(0)
	for _, file := range files {
		info, err := c.tree.Stat(file)
		if err != nil {
			c.refuse(here, "%v", cause(err))
			return false
		}
		if size += info.Size(); size > v1.MaxData || !info.Mode().IsRegular() {
			c.refuse(here, "only files of %s in all come along; name a volume in its place, and copy them: warrenctl cp", meta.Bytes(v1.MaxData))
			return false
		}
		if info.Mode()&0o111 != 0 {
			out.Mode = "0555"
		}
		data, err := c.tree.ReadFile(file)
		if err != nil {
			c.refuse(here, "%v", cause(err))
			return false
		}
		c.put(out.Config, dataKey(file), data)
	}
	return true
}

func (c *converter) put(config, key string, data []byte) {
	if c.configs[config] == nil {
		c.configs[config] = meta.New[v1.Config](config)
	}
	c.configs[config].Spec.Put(key, data)
}

// dataKey returns the key for a file in a Config or Secret.
func dataKey(file string) string {
	fit := func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_.", r) {
			return r
		}
		return '-'
	}
	return strings.Map(fit, filepath.Base(file))
}

// config converts a config of the project, and returns its name and key.
func (c *converter) config(source string) (name, key string) {
	f := types.FileObjectConfig(c.project.Configs[source])
	name, key = label(f.Name), dataKey(source)
	c.claimName(at("configs", source), "config", name, f.Name)
	if data, ok := c.content(f, at("configs", source), key); ok {
		c.put(name, key, data)
	}
	return name, key
}

func (c *converter) secret(source string) (name, key string) {
	f := types.FileObjectConfig(c.project.Secrets[source])
	name, key = label(f.Name), dataKey(source)
	c.claimName(at("secrets", source), "secret", name, f.Name)
	if data, ok := c.content(f, at("secrets", source), key); ok {
		c.secrets[name] = secretOf(name, key, data)
	}
	return name, key
}

// content returns the content of a config or secret. ok is false if it exists already, or cannot be read.
func (c *converter) content(f types.FileObjectConfig, here []string, key string) (data []byte, ok bool) {
	switch {
	case bool(f.External):
		c.warn(here, "has to be there, with the key %s: warrenctl create %s %s --from-file %s=PATH", key, strings.TrimSuffix(here[0], "s"), label(f.Name), key)
		return nil, false
	case f.File == "":
		value, there := c.project.Environment[f.Environment]
		if f.Environment != "" && !there && f.Content == "" {
			c.refuse(here, "$%s is not set; set it in the environment or in .env", f.Environment)
		}
		return []byte(cmp.Or(f.Content, value)), true
	}
	info, err := c.tree.Stat(f.File)
	if err == nil && info.Size() > v1.MaxData {
		c.refuse(here, "has %s; at most %s fit", v1.Size(meta.Bytes(info.Size())), meta.Bytes(v1.MaxData))
		return nil, false
	}
	if err == nil {
		data, err = c.tree.ReadFile(f.File)
	}
	if err != nil {
		c.refuse(here, "%s: %v", filepath.Base(f.File), cause(err))
	}
	return data, err == nil
}

// cause returns the error without the file name, which the message already contains.
func cause(err error) error {
	if wrong := (*fs.PathError)(nil); errors.As(err, &wrong) {
		return wrong.Err
	}
	return err
}
