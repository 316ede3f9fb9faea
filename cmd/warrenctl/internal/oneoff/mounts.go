package oneoff

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// putMount adds a mount, or replaces the one at its path.
func (t flagTarget) putMount(m v1.Mount) {
	t.Mounts = replace(t.Mounts, m, func(o v1.Mount) bool { return o.Target() == m.Target() })
}

func addMount(t flagTarget, s string) error {
	f, err := parseFields(s, "type", "source src", "target dst destination", "readonly ro", "volume-nocopy", "tmpfs-size", "tmpfs-mode",
		"same-on-all-nodes")
	if err != nil {
		return err
	}
	m := v1.Mount{Path: f["target"], Mode: f["tmpfs-mode"]}
	var errs [4]error
	m.SameOnAllNodes, errs[3] = isOn(f, "same-on-all-nodes")
	m.ReadOnly, errs[0] = isOn(f, "readonly")
	m.NoCopy, errs[1] = isOn(f, "volume-nocopy")
	switch kind := cmp.Or(f["type"], "volume"); {
	case m.Path == "":
		return fmt.Errorf("%q has no target", s)
	case kind == "tmpfs" && f["source"] != "":
		return errors.New("a tmpfs has no source")
	case kind == "tmpfs":
		m.Tmpfs = &v1.Tmpfs{}
		m.Tmpfs.Size, errs[2] = size(cmp.Or(f["tmpfs-size"], "0"))
	case kind != "volume" && kind != "bind":
		return fmt.Errorf("type %q is not supported; use volume, bind or tmpfs", kind)
	case f["tmpfs-size"] != "":
		return errors.New("tmpfs-size needs type=tmpfs")
	case f["source"] == "":
		return fmt.Errorf("%q has no source; volumes must be named", s)
	case kind == "bind":
		m.HostPath = f["source"]
	default:
		m.Volume = f["source"]
	}
	t.putMount(m)
	return errors.Join(errs[:]...)
}

func removeMount(t flagTarget, at string) error {
	t.Mounts = without(t.Mounts, func(m v1.Mount) bool { return m.Target() == path.Clean(at) })
	return nil
}

func addVolume(t flagTarget, s string) error {
	source, rest, _ := strings.Cut(s, ":")
	at, mode, _ := strings.Cut(rest, ":")
	m := v1.Mount{Path: at, ReadOnly: mode == "ro"}
	switch {
	case source == "" || at == "" || mode != "" && mode != "ro" && mode != "rw":
		return fmt.Errorf("%q is not supported; write VOLUME:PATH or /DIRECTORY:PATH, optionally with :ro", s)
	case strings.HasPrefix(source, "."):
		return fmt.Errorf("%s is relative, but the task runs on a node; write an absolute path of the node", source)
	case path.IsAbs(source):
		m.HostPath = source
	default:
		m.Volume = source
	}
	t.putMount(m)
	return nil
}

// sourceOption returns --secret or --config. In Docker each is one file, so it is the key that has the name of the object.
func sourceOption(kind string, nameIn func(*v1.Mount) *string, dir string) option {
	add := func(t flagTarget, s string) error {
		if !strings.Contains(s, "=") {
			s = "source=" + s
		}
		f, err := parseFields(s, "source src", "target", "key", "uid", "gid", "mode")
		if err != nil {
			return err
		}
		if f["source"] == "" {
			return fmt.Errorf("%q has no source", s)
		}
		m := v1.Mount{Key: cmp.Or(f["key"], f["source"]), Mode: cmp.Or(f["mode"], "0444")}
		if *nameIn(&m), m.Path = f["source"], cmp.Or(f["target"], m.Key); !path.IsAbs(m.Path) {
			m.Path = path.Join(dir, m.Path)
		}
		for key, id := range map[string]**int64{"uid": &m.UID, "gid": &m.GID} {
			if f[key] != "" && err == nil {
				*id, err = pointer(number[int64])(f[key])
			}
		}
		t.putMount(m)
		return err
	}
	remove := func(t flagTarget, name string) error {
		t.Mounts = without(t.Mounts, func(m v1.Mount) bool { return *nameIn(&m) == name && name != "" })
		return nil
	}
	return option{names: kind, verbs: allVerbs, add: add, remove: remove, removes: "the mounts of the " + kind + " `NAME`",
		usage: fmt.Sprintf("mount the %s `NAME` as %sNAME; or source=NAME[,target=PATH][,key=KEY][,uid=N][,gid=N][,mode=0444]", kind, dir)}
}
