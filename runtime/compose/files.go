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
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/nodesettings"
)

// bind converts a bind mount. Files next to the Compose file do not exist on other machines, so they are uploaded, or
// become a volume. Other paths are those of the node.
func (c *converter) bind(here []string, m types.ServiceVolumeConfig, out v1.Mount) (v1.Mount, bool) {
	near, inside := c.relative(m.Source)
	info, err := c.tree.Stat(m.Source)
	missing := errors.Is(err, fs.ErrNotExist)
	zone := v1.Mount{Path: m.Target, HostPath: m.Source, ReadOnly: true}
	switch {
	case zone.ReadsTimeZone():
		if !m.ReadOnly {
			c.warn(here, "is read-only, since no task may change the time zone of its node; write :ro")
		}
		return zone, true
	case !inside:
		out.HostPath = m.Source
		c.ask(manifest.Grant{HostPath: m.Source}, here,
			"%s is a path on the node where the task runs, which has to allow it: %s",
			m.Source, nodesettings.CommandFor(nodesettings.HostPath, m.Source))
		return out, true
	case missing && c.strict && looksLikeFile(near, m.Target): // half a copy must not stop the task that serves
		c.refuse(here, "there is no file %s; if you mean an empty directory, create it with a file .gitkeep", near)
		return out, false
	case missing && mustExist(m):
		c.refuse(here, "there is no %s, and create_host_path is false", near)
		return out, false
	case err != nil && !missing:
		c.refuse(here, "%v", osfile.Cause(err))
		return out, false
	}
	if missing || info.IsDir() {
		return c.directory(here, m.Source, out)
	}
	out, ok := c.bindFile(here, m, near, info, out)
	if ok && !m.ReadOnly {
		c.allowWrites(here, near, info, &out)
	}
	return out, ok
}

// relative returns the path of a file from the project's directory, and whether it is one of the project.
func (c *converter) relative(file string) (near string, inside bool) {
	near, err := filepath.Rel(c.project.WorkingDir, file)
	near = filepath.ToSlash(near)
	return near, err == nil && (filepath.IsLocal(near) || c.sources.writes(near))
}

// looksLikeFile reports whether both sides of a mount have the same extension, other than as in conf.d.
func looksLikeFile(source, target string) bool {
	ext := filepath.Ext(source)
	return ext == filepath.Ext(target) && !slices.Contains([]string{"", ".d"}, ext)
}

func mustExist(m types.ServiceVolumeConfig) bool {
	return m.Bind != nil && !bool(m.Bind.CreateHostPath)
}

// bindFile converts a single file. One that is too large for a Config may fit when it is compressed.
func (c *converter) bindFile(here []string, m types.ServiceVolumeConfig, near string, info fs.FileInfo, out v1.Mount) (v1.Mount, bool) {
	out.ReadOnly = false // that is the default
	name, key := c.scoped(near), dataKey(near)
	large, kind := info.Size()+int64(len(key)) > v1.MaxData, "config"
	if large || isSecret(info) {
		kind = "secret"
	}
	if large {
		out.Secret, out.Key, out.Extract = name, archiveKey, key
		return out, c.archive(here, name, near, func() ([]byte, error) { return pack(c.tree, m.Source, key, nil) })
	}
	c.claimName(here, kind, name, "./"+near)
	out.Config, out.Key = name, key
	if isSecret(info) {
		return c.secretFile(here, out, m.Source, info)
	}
	c.giveSudoFileToRoot(&out)
	return out, c.addFile(here, &out, m.Source, info)
}

// giveSudoFileToRoot sets the only owner that sudo accepts. Other files stay with the task's user, on which programs
// may rely by now.
func (c *converter) giveSudoFileToRoot(m *v1.Mount) {
	if strings.HasPrefix(m.Path, "/etc/sudo") && m.UID == nil {
		m.UID, m.GID = new(int64), cmp.Or(m.GID, new(int64))
	}
}

// secretFile converts a file that only its owner can read to a secret with the same owner.
func (c *converter) secretFile(here []string, out v1.Mount, file string, info fs.FileInfo) (v1.Mount, bool) {
	data, err := c.tree.ReadFile(file)
	if err != nil || len(data) > v1.MaxData {
		c.refuse(here, "is not a file of at most %s: %v", meta.Bytes(v1.MaxData), osfile.Cause(err))
		return out, false
	}
	out.Secret, out.Config, out.Mode = out.Config, "", fmt.Sprintf("%04o", osfile.ModeFromWindows(info.Mode()).Perm())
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

// addFile adds a file to the config of a mount.
func (c *converter) addFile(here []string, out *v1.Mount, file string, info fs.FileInfo) bool {
	if !info.Mode().IsRegular() {
		c.refuse(here, "is neither a file nor a directory; for a socket or a device of the node, write its absolute path")
		return false
	}
	if info.Mode()&0o111 != 0 {
		out.Mode = "0555"
	}
	data, err := c.tree.ReadFile(file)
	if err != nil {
		c.refuse(here, "%v", osfile.Cause(err))
		return false
	}
	c.put(out.Config, dataKey(file), data)
	return true
}

// allowWrites makes an uploaded file writable.
func (c *converter) allowWrites(here []string, near string, info fs.FileInfo, out *v1.Mount) {
	if _, isEncrypted := info.(Decrypted); isEncrypted {
		c.warn(here, "is read-only, so that what is encrypted in %s never reaches a disk in the clear; write :ro", near)
		return
	}
	out.Writable = true
	if out.Config != "" { // whose files have no write permission by default
		out.Mode = map[string]string{"": "0644", "0555": "0755"}[out.Mode]
	}
	c.warnMinor(here, "what a replica writes there stays on its node, and does not reach %s, other tasks or backups; "+
		"for data mount its directory, and if tasks only read, write :ro", near)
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

// config converts a config of the project for a mount. A file that was encrypted stays a secret.
func (c *converter) config(source string, out *v1.Mount) {
	f, here := types.FileObjectConfig(c.project.Configs[source]), at("configs", source)
	if zone := (v1.Mount{Path: out.Path, HostPath: f.File, ReadOnly: true}); zone.ReadsTimeZone() {
		*out = zone
		return
	}
	if info, err := c.tree.Stat(f.File); f.File != "" && err == nil {
		if _, decrypted := info.(Decrypted); decrypted {
			c.secret(f, here, out)
			return
		}
	}
	out.Config, out.Key = truncateName(label(f.Name)), dataKey(source)
	c.claimName(here, "config", out.Config, f.Name)
	if data, ok := c.content(f, here, out.Key); ok {
		c.put(out.Config, out.Key, data)
		c.annotate(&c.configs[out.Config].Metadata, append(here, "labels"), f.Labels)
	}
}

// secret converts a secret of the project for a mount.
func (c *converter) secret(f types.FileObjectConfig, here []string, out *v1.Mount) {
	out.Secret, out.Key = truncateName(label(f.Name)), dataKey(here[1])
	c.claimName(here, "secret", out.Secret, f.Name)
	c.warnIgnored(here, []ignored{{"driver_opts", len(f.DriverOpts) > 0, "there are no drivers here"}})
	if data, ok := c.content(f, here, out.Key); ok {
		c.secrets[out.Secret] = secretOf(out.Secret, out.Key, data)
		c.annotate(&c.secrets[out.Secret].Metadata, append(here, "labels"), f.Labels)
	}
}

// content returns the content of a config or secret. ok is false if it exists already, or cannot be read.
func (c *converter) content(f types.FileObjectConfig, here []string, key string) (data []byte, ok bool) {
	switch {
	case bool(f.External):
		source := meta.Key{Kind: v1.SecretKind.Name, Name: truncateName(label(f.Name))}
		if here[0] == "configs" {
			source.Kind = v1.ConfigKind.Name
		}
		c.ask(manifest.Grant{Source: source, Key: key}, here, "must exist, with the key %s: warrenctl create %s %s --from-file %[1]s=PATH",
			key, strings.ToLower(source.Kind), source.Name)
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
		c.refuse(here, "%s: %v", filepath.Base(f.File), osfile.Cause(err))
	}
	return data, err == nil
}
