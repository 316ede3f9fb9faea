package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// volume is a volume of a pod.
type volume struct {
	v1.Mount          // without a path
	items    []item   // the keys of a Secret or ConfigMap to mount; none for all
	parts    []string // the subPaths that are mounted so far, "." for all of it
	creates  bool     // a missing host path
}

// item is a key of a Secret or ConfigMap, and the file that it becomes.
type item struct {
	key, file string
	mode      *uint32
}

// defaultMode is that of the files of Secrets and ConfigMaps.
const defaultMode = 0o644

func (c *converter) volume(w *workload, n *yaml.Node, path string) {
	name, v, sources := "", &volume{}, 0
	source := func(do handler) handler {
		return func(n *yaml.Node, path string) {
			sources++
			do(n, path)
		}
	}
	var medium string
	var size meta.Bytes
	c.read(n, path, fields{"name": into(c, &name),
		"configMap":             source(c.files(w, v, "name", &v.Config)),
		"secret":                source(c.files(w, v, "secretName", &v.Secret)),
		"persistentVolumeClaim": source(c.nested(fields{"claimName": c.reference(&v.Volume), "readOnly": into(c, &v.ReadOnly)})),
		"hostPath":              source(c.nested(fields{"path": into(c, &v.HostPath), "type": c.hostPathType(v)})),
		"emptyDir":              source(c.nested(fields{"medium": choice(c, &medium, "Memory"), "sizeLimit": quantity(c, &size)})),
	})
	switch dir := manifest.Child(n, "emptyDir"); {
	case sources > 1:
		c.refuse(n, path, "has several sources; exactly one is allowed")
	case medium == "Memory":
		v.Tmpfs = &v1.Tmpfs{Size: size}
	case sources == 0 || dir != nil && !isNull(dir):
		v.EmptyDir = &v1.EmptyDir{Name: name, Size: size}
	}
	if w.volumes[name] == nil { // a volumeClaimTemplate goes first
		w.volumes[name] = v
	}
}

func (c *converter) hostPathType(v *volume) handler {
	const creating = "DirectoryOrCreate"
	return func(n *yaml.Node, path string) {
		v.creates = n.Value == creating
		c.ignored("whatever exists at the path is mounted", creating)(n, path)
	}
}

// createHostPath has nodes create a directory if it is missing.
func (w *workload) createHostPath(dir string) {
	m := &w.service.Metadata
	paths := m.Annotations[v1.AnnotationCreateHostPaths]
	if !slices.Contains(strings.Split(paths, "\n"), dir) {
		m.Annotate(v1.AnnotationCreateHostPaths, strings.TrimPrefix(paths+"\n"+dir, "\n"))
	}
}

// files converts a volume with the keys of a Secret or ConfigMap. They belong to root, and to the fsGroup if there is one.
func (c *converter) files(w *workload, v *volume, field string, name *string) handler {
	return func(n *yaml.Node, path string) {
		var mode *uint32
		c.read(n, path, fields{field: c.reference(name), "defaultMode": c.mode(&mode), "optional": into(c, &v.Optional),
			"items": c.each(func(_ int, n *yaml.Node, path string) {
				var it item
				c.read(n, path, fields{"key": into(c, &it.key), "path": c.relativePath(&it.file), "mode": c.mode(&it.mode)})
				if it.key == "" || it.file == "" {
					c.refuse(n, path, "needs a key and a path")
				}
				v.items = append(v.items, it)
			})})
		v.Mode, v.UID, v.GID = w.fileMode(*cmp.Or(mode, new(uint32(defaultMode)))), new(int64), cmp.Or(w.service.Spec.FSGroup, new(int64))
		if v.Secret != "" && mode != nil && *mode&0o111 != 0 {
			c.warn(n, path+".defaultMode", "the files of a Secret cannot be run as programs here; pass them to an interpreter")
		}
	}
}

func (w *workload) fileMode(mode uint32) string {
	if w.service.Spec.FSGroup != nil {
		mode |= 0o440
	}
	return fmt.Sprintf("%04o", mode)
}

func (c *converter) mode(to **uint32) handler {
	return func(n *yaml.Node, path string) {
		if into(c, to)(n, path); *to != nil && **to > 0o777 {
			c.refuse(n, path, "%d is out of range; write it in octal, like 0644, up to 0777", **to)
		}
	}
}

func (c *converter) relativePath(to *string) handler {
	return c.unless(oneOf(), func(n *yaml.Node, at string) {
		into(c, to)(n, at)
		if path.IsAbs(*to) || slices.Contains(strings.Split(*to, "/"), "..") {
			c.refuse(n, at, "%q points outside the volume", *to)
		}
		*to = path.Clean(*to)
	})
}

// mount converts a volumeMount.
func (c *converter) mount(w *workload, n *yaml.Node, at string) []v1.Mount {
	name, target, part, readOnly := "", "", ".", false
	c.read(n, at, fields{"name": into(c, &name), "mountPath": into(c, &target), "subPath": c.relativePath(&part),
		"readOnly": into(c, &readOnly), "mountPropagation": c.only("None"), "recursiveReadOnly": c.only("Disabled", "IfPossible")})
	v := w.volumes[name]
	if v == nil {
		c.refuse(n, at+".name", "there is no volume %s", name)
		return nil
	}
	m := *meta.CloneOf(&v.Mount)
	m.Path = target
	if target != "" && !path.IsAbs(target) { // as the kubelet does
		m.Path = "/" + target
	}
	if _, files := m.Source(); files {
		return c.mountFiles(w, v, m, part, n, at)
	}
	m.ReadOnly = m.ReadOnly || readOnly
	overlaps := func(other string) bool { return other != part && (contains(other, part) || contains(part, other)) }
	switch {
	case m.Tmpfs != nil && slices.ContainsFunc(v.parts, func(other string) bool { return other == part || overlaps(other) }):
		c.refuse(n, at+".name", "%s is in memory, which mounts cannot share here; leave out its medium", name)
	case m.EmptyDir != nil && slices.ContainsFunc(v.parts, overlaps):
		c.refuse(n, at+".subPath", "%s is mounted as a whole and in parts; make a volume for each part", name)
	case part == "." || m.Tmpfs != nil:
	case m.EmptyDir != nil:
		m.EmptyDir.Name = fmt.Sprintf("%.40s-%.4x", name, sha256.Sum256([]byte(name+"/"+part)))
	case m.HostPath != "":
		m.HostPath = path.Join(m.HostPath, part)
	default:
		c.refuse(n, at+".subPath", "volumes are mounted as a whole; make one for %s", part)
	}
	if !slices.Contains(v.parts, part) {
		v.parts = append(v.parts, part)
	}
	if v.creates {
		w.createHostPath(m.HostPath)
	}
	return []v1.Mount{m}
}

// contains reports whether a relative path is another one or a directory above it.
func contains(dir, name string) bool { return dir == "." || strings.HasPrefix(name+"/", dir+"/") }

// mountFiles returns the mounts for a part of a Secret or ConfigMap.
func (c *converter) mountFiles(w *workload, v *volume, m v1.Mount, part string, n *yaml.Node, at string) (all []v1.Mount) {
	source, _ := m.Source()
	add := func(one v1.Mount) {
		switch o := c.data[source]; {
		case o == nil:
		case one.Key == "" || hasKey(o, one.Key):
			one.Optional = false
		case !one.Optional:
			c.refuse(n, at, "%s has no key %s", source, one.Key)
		}
		all = append(all, one)
	}
	if len(v.items) == 0 {
		if part != "." {
			m.Key = part
		}
		add(m)
		return all
	}
	if !slices.ContainsFunc(v.items, func(it item) bool { return it.file == part }) {
		// As in Kubernetes, the directory hides what the image has there.
		all = append(all, v1.Mount{Path: m.Path, Tmpfs: &v1.Tmpfs{}, ReadOnly: true, Mode: "0755"})
	}
	for _, it := range v.items {
		if !contains(part, it.file) {
			continue
		}
		one := *meta.CloneOf(&m)
		if one.Key, one.Path = it.key, path.Join(m.Path, it.file); part != "." {
			one.Path = path.Join(m.Path, strings.TrimPrefix(it.file, part))
		}
		if it.mode != nil {
			one.Mode = w.fileMode(*it.mode)
		}
		add(one)
	}
	return all
}
