package compose

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// mounts converts the volumes, tmpfs, secrets and configs of a service.
func (c *serviceConverter) mounts() {
	for _, m := range c.in.Volumes {
		if out, ok := c.mount(m); ok {
			c.spec.Mounts = append(c.spec.Mounts, out)
		}
	}
	for _, text := range c.in.Tmpfs {
		target, options, _ := strings.Cut(text, ":")
		c.spec.Mounts = append(c.spec.Mounts, c.tmpfs(at("services", c.in.Name, "tmpfs", target), target, splitOptions(options)))
	}
	for _, f := range c.in.Secrets {
		target := cmp.Or(f.Target, f.Source)
		if !path.IsAbs(target) {
			target = v1.SecretsDir + target
		}
		out := c.file(types.FileReferenceConfig(f), target, at("services", c.in.Name, "secrets", f.Source))
		c.secret(types.FileObjectConfig(c.project.Secrets[f.Source]), at("secrets", f.Source), &out)
		c.spec.Mounts = append(c.spec.Mounts, out)
	}
	for _, f := range c.in.Configs {
		out := c.file(types.FileReferenceConfig(f), path.Join("/", cmp.Or(f.Target, f.Source)), at("services", c.in.Name, "configs", f.Source))
		c.config(f.Source, &out)
		c.spec.Mounts = append(c.spec.Mounts, out)
	}
	c.mountNestedVolumes()
	for _, m := range c.spec.Mounts {
		if m.Volume == "" || m.ReadOnly || slices.Contains(c.anonymousVolumes, m.Volume) {
			continue
		}
		switch {
		case c.spec.Mode == v1.Global:
			c.writers[m.Volume] += 2
			c.globalWriters[m.Volume]++
		case c.spec.Replicas != nil:
			c.writers[m.Volume] += *c.spec.Replicas
		default:
			c.writers[m.Volume]++
		}
	}
}

func (c *serviceConverter) mount(m types.ServiceVolumeConfig) (v1.Mount, bool) {
	out := v1.Mount{Path: m.Target, ReadOnly: m.ReadOnly}
	here := at("services", c.in.Name, "volumes", cmp.Or(m.Target, m.Source))
	switch m.Type {
	case types.VolumeTypeTmpfs:
		out.Tmpfs = &v1.Tmpfs{}
		if m.Tmpfs != nil {
			out.Tmpfs.Size = meta.Bytes(m.Tmpfs.Size)
			if m.Tmpfs.Mode != 0 {
				out.Mode = fmt.Sprintf("%04o", m.Tmpfs.Mode)
			}
		}
		return out, true
	case types.VolumeTypeBind:
		if isDockerSocket(m) {
			c.dockerSocket(here, m.Target)
			return out, false
		}
		return c.bind(here, m, out)
	case types.VolumeTypeVolume:
	default:
		c.refuse(here, "nothing of type %s can be mounted here", m.Type)
		return out, false
	}
	if m.Volume != nil && m.Volume.Subpath != "" {
		c.refuse(here, "a volume is mounted as a whole; make one for %s", m.Volume.Subpath)
	}
	ok := true
	if m.Source == "" {
		out = c.anonymous(here, out)
	} else {
		out, ok = c.named(m, out)
	}
	if v := c.volumes[out.Volume]; m.Volume != nil && out.Volume != "" && (v == nil || !v.Spec.Remote()) { // nothing else is ever filled
		out.NoCopy = m.Volume.NoCopy && out.Seed.Secret == ""
	}
	return out, ok
}

// tmpfs converts a file system in memory with its mount options.
func (c *converter) tmpfs(here []string, target string, options []string) v1.Mount {
	m := v1.Mount{Path: target, Tmpfs: &v1.Tmpfs{}}
	for _, o := range options {
		switch key, value, _ := strings.Cut(o, "="); key {
		case "size":
			var err error
			if m.Tmpfs, err = tmpfsOfSize(value); err != nil {
				c.refuse(here, "%q is not a valid size", value)
			}
		case "mode":
			if value != "" {
				m.Mode = fmt.Sprintf("%03s", value)
			}
		case "uid":
			if m.UID = number(value); m.UID == nil {
				c.refuse(here, "uid and gid are numbers")
			}
		case "gid":
			if m.GID = number(value); m.GID == nil {
				c.refuse(here, "uid and gid are numbers")
			}
		case "ro":
			m.ReadOnly = true
		case "", "rw", "defaults", "exec", "nosuid", "nodev":
		default:
			c.warnMinor(here, "%s is left out: it is mounted with exec, nosuid and nodev", o)
		}
	}
	return m
}

// tmpfsOfSize returns a tmpfs with a size like 64m or 10%.
func tmpfsOfSize(text string) (*v1.Tmpfs, error) {
	if digits, ok := strings.CutSuffix(text, "%"); ok {
		percent, err := strconv.ParseUint(digits, 0, 31) // to the kernel, too, 010 is 8
		return &v1.Tmpfs{Percent: int(percent)}, err
	}
	size, err := units.RAMInBytes(text)
	return &v1.Tmpfs{Size: meta.Bytes(size)}, err
}

func number(text string) *int64 {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return &n
	}
	return nil
}

// file returns the mount of a secret or config. Everybody in the task can read it, since programs may read it after they have dropped
// root privileges.
func (c *converter) file(f types.FileReferenceConfig, target string, here []string) v1.Mount {
	m := v1.Mount{Path: target, Mode: "0444", UID: number(f.UID), GID: number(f.GID)}
	if f.Mode != nil {
		m.Mode = fmt.Sprintf("%04o", int64(*f.Mode))
	}
	if f.UID != "" && m.UID == nil || f.GID != "" && m.GID == nil {
		c.refuse(here, "uid and gid are numbers")
	}
	c.giveSudoFileToRoot(&m)
	return m
}
