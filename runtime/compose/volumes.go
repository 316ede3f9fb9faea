package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/nodesettings"
)

// volume returns the Volume of a name, and creates it the first time.
func (c *converter) volume(name string) *v1.Volume {
	if c.volumes[name] == nil {
		c.volumes[name] = meta.New[v1.Volume](name)
	}
	return c.volumes[name]
}

// anonymous converts a volume without a name, which docker compose keeps for each replica. It is that of the first replica. The cluster
// creates the others, since only it knows whether they share that volume already.
func (c *serviceConverter) anonymous(here []string, out v1.Mount) v1.Mount {
	out.Volume = c.scoped(c.in.Name + out.Path)
	c.claimName(here, "volume", out.Volume, c.in.Name+":"+out.Path)
	if c.spec.Mode != v1.Global {
		c.anonymousVolumes = append(c.anonymousVolumes, out.Volume)
	}
	c.volume(out.Volume)
	return out
}

// named converts a volume that the files declare. With mount options the local driver mounts other file systems.
func (c *serviceConverter) named(m types.ServiceVolumeConfig, out v1.Mount) (v1.Mount, bool) {
	v, here := c.project.Volumes[m.Source], at("volumes", m.Source)
	name := truncateName(label(v.Name))
	out.Volume = name
	c.claimName(here, "volume", name, v.Name)
	if v.External {
		return out, true
	}
	if v.Driver != "" && v.Driver != "local" {
		c.refuse(append(here, "driver"), "%s is not available here; the drivers are local, and with driver_opts nfs and cifs: warrenctl help storage", v.Driver)
		return out, false
	}
	kind, device, options := v.DriverOpts["type"], v.DriverOpts["device"], splitOptions(v.DriverOpts["o"])
	for _, key := range meta.SortedKeys(v.DriverOpts) {
		if !slices.Contains([]string{"type", "device", "o"}, key) || device == "" && kind != "tmpfs" {
			c.refuse(append(here, "driver_opts"), "%s has no effect here: only type, device and o count, and only with a device; "+
				"add the device, or remove the option", key)
		}
	}
	switch {
	case device == "" && kind != "tmpfs":
		c.volume(name)
	case kind == "tmpfs" && c.servicesMounting(m.Source) > 1:
		out.Seed = c.sharedTmpfs(here, name, options)
	case kind == "tmpfs":
		c.warnMinor(here, "is memory of each task here, which no other task sees")
		memory := c.tmpfs(append(here, "driver_opts"), out.Path, options)
		memory.ReadOnly = memory.ReadOnly || m.ReadOnly
		return memory, true
	case strings.HasPrefix(kind, "nfs"), kind == "cifs":
		c.server(append(here, "driver_opts", "o"), name, kind, device, options)
	case slices.Contains(options, "bind"), slices.Contains(options, "rbind"):
		out.Volume, out.HostPath, out.ReadOnly = "", device, out.ReadOnly || slices.Contains(options, "ro")
		for _, o := range options {
			if !slices.Contains([]string{"bind", "rbind", "ro", "rw", "defaults"}, o) {
				c.warnMinor(append(here, "driver_opts", "o"), "%s is left out: the directory keeps the options that it has on the node", o)
			}
		}
		c.ask(manifest.Grant{HostPath: device}, here,
			"is a directory of the node where the task runs, which has to allow it: %s",
			nodesettings.CommandFor(nodesettings.HostPath, device))
	default:
		c.refuse(append(here, "driver_opts"), "nothing of type %q can be mounted here; there are nfs and cifs: warrenctl help storage", kind)
		return out, false
	}
	if o := c.volumes[name]; o != nil {
		c.annotate(&o.Metadata, append(here, "labels"), v.Labels)
	}
	return out, true
}

// sharedTmpfs converts a tmpfs of several services to a volume. Its seed gives it the mode and the owner that it would have.
func (c *converter) sharedTmpfs(here []string, name string, options []string) v1.VolumeSeed {
	c.warn(here, "is on disk, has no size limit and keeps its files, since services cannot share memory here")
	c.volume(name)
	m, root := c.tmpfs(append(here, "driver_opts"), "", options), int64(0)
	mode, err := strconv.ParseInt(cmp.Or(m.Mode, "1777"), 8, 13)
	if err != nil {
		c.refuse(append(here, "driver_opts"), "%q are not valid permissions; write them in octal, like 1777", m.Mode)
	}
	seed := v1.VolumeSeed{Secret: truncateName(name + "-seed"), Key: archiveKey}
	c.archive(here, seed.Secret, name, func() ([]byte, error) { return packEmpty(mode, *cmp.Or(m.UID, &root), *cmp.Or(m.GID, &root)) })
	return seed
}

func (c *converter) servicesMounting(volume string) (n int) {
	for _, s := range c.project.Services {
		if slices.ContainsFunc(s.Volumes, func(m types.ServiceVolumeConfig) bool {
			return m.Type == types.VolumeTypeVolume && m.Source == volume
		}) {
			n++
		}
	}
	return n
}

func isPassword(option string) bool {
	return strings.HasPrefix(option, "password=") || strings.HasPrefix(option, "pass=")
}

// splitOptions splits mount options as the kernel does for CIFS: in a password two commas stand for one.
func splitOptions(text string) (all []string) {
	for text != "" {
		option, rest, _ := strings.Cut(text, ",")
		for isPassword(option) && strings.HasPrefix(rest, ",") {
			var more string
			more, rest, _ = strings.Cut(rest[1:], ",")
			option += "," + more
		}
		all, text = append(all, option), rest
	}
	return all
}

// cifsOptions are the names of mount options that may follow a password, without "no" in front.
var cifsOptions = strings.Fields(`acdirmax acl acregmax actimeo addr async atime auto backupgid backupuid blocksend brl bsize cache case
	cifsacl closetimeo compress cruid defaults dev dfs dir_mode diratime dirmode dirsync dom domain domainauto dynperm echo_interval esize
	exec fail file_mode forcedirectio forcegid forcemandatorylock forceuid fsc gid guest handlecache handletimeout hard idsfromsid
	ignorecase intr iocharset ip lazytime lease linux locallease lock mand mapchars mapposix max_cached_dirs max_channels max_credits
	mfsymlinks modefromsid multichannel multiuser netbiosname _netdev perm persistenthandles port posix posixpaths prefixpath rasize rdma
	relatime resilienthandles ro rsize rw rwpidforward seal sec serverino servern setuids sfu sharesock sign sloppy snapshot soft sparse
	srcaddr strictatime strictsync suid sync tcpnodelay uid unc unix user user_xattr username vers version workgroup wsize`)

func isCIFSOption(option string) bool {
	name, _, _ := strings.Cut(option, "=")
	return name == "" || slices.Contains(cifsOptions, strings.TrimPrefix(name, "no")) || strings.HasPrefix(name, "x-")
}

// server converts a volume on a server. Its login becomes a Secret.
func (c *converter) server(here []string, name, kind, device string, options []string) {
	v := c.volume(name)
	v.Spec.Access, v.Spec.Source, v.Spec.Driver = v1.ManyWriters, device, v1.DriverCIFS
	address, login := "", map[string]string{}
	var rest []string
	for i, o := range options {
		if i > 0 && isPassword(options[i-1]) && !isCIFSOption(o) { // the rest of the password, which everybody could read in the Volume
			c.refuse(here, "what follows the password is not a mount option; write a comma in a password twice, as for Docker")
			return
		}
		switch key, value, _ := strings.Cut(o, "="); key {
		case "", "rw", "defaults":
		case "addr":
			address = value
		case "username", "user":
			login["username"] = value
		case "password", "pass":
			login["password"] = value
		case "domain":
			login["domain"] = value
		default:
			rest = append(rest, o)
		}
	}
	v.Spec.Options = strings.Join(rest, ",")
	if strings.HasPrefix(kind, "nfs") {
		v.Spec.Driver = v1.DriverNFS
		if strings.HasPrefix(device, ":") {
			v.Spec.Source = address + device
		}
	} else if len(login) > 0 {
		v.Spec.Credentials = name
		secret := meta.New[v1.Secret](name)
		secret.Spec.StringData.Values = login
		c.secrets[name] = secret
	}
	if !strings.Contains(v.Spec.Source, address) {
		c.warn(here, "addr is left out: the server is the one that device names")
	}
}
