package v1

import (
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// Mount adds files to the file system of a task. Exactly one of volume, secret, config, tmpfs, emptyDir and hostPath must be set.
type Mount struct {
	// Path is the absolute path of the mount in the container. It hides what the image has there. Default for a Secret: /run/secrets/NAME.
	Path string `json:"path,omitempty" project:"confined"`
	// Volume is the name of a Volume. A new volume is filled with what the image has at the path.
	Volume string `json:"volume,omitempty"`
	// Secret is the name of a Secret. Each of its keys becomes a file.
	Secret string `json:"secret,omitempty"`
	// Config is the name of a Config. Each of its keys becomes a file.
	Config string `json:"config,omitempty"`
	// Tmpfs mounts an empty directory in memory, which is removed with the task.
	Tmpfs *Tmpfs `json:"tmpfs,omitempty" project:"confined"`
	// EmptyDir mounts an empty directory on disk. It survives restarts of the containers, and is removed with the task.
	EmptyDir *EmptyDir `json:"emptyDir,omitempty" project:"confined"`
	// HostPath is a file or directory of the node. The node must allow it with warren run --allow-host-path. A file system that the node unmounts
	// below this path disappears from the task too, unless the mount is ReadOnly.
	// All nodes allow reading /etc/localtime and /etc/timezone.
	HostPath string `json:"hostPath,omitempty" project:"confined"`
	// SameOnAllNodes says that any node's HostPath will do, as with a network file system, a socket or a cache. Without
	// it, a task that writes the path stays on its node, and waits while that is down.
	SameOnAllNodes bool `json:"sameOnAllNodes,omitempty" project:"confined"`
	// Key mounts a single key of a Secret or a Config as the file at Path.
	Key string `json:"key,omitempty" project:"confined"`
	// Optional mounts an empty directory while the Secret or Config does not exist, and nothing while Key does not exist.
	Optional bool `json:"optional,omitempty" project:"confined"`
	// ReadOnly prevents the task from writing to the mount. Secrets and Configs are read-only unless they are Writable.
	ReadOnly bool `json:"readOnly,omitempty" project:"confined"`
	// Writable lets the tasks of a service change the files of a Secret or Config. The changes of a replica stay on the
	// disk of its node, unencrypted. A file that changes in the source replaces the replica's version.
	Writable bool `json:"writable,omitempty" project:"confined"`
	// UID is the numeric owner of the files. Default: the user of the task.
	UID *int64 `json:"uid,omitempty" project:"confined"`
	// GID is the numeric group of the files. Default: the group of the task.
	GID *int64 `json:"gid,omitempty" project:"confined"`
	// Mode is the permissions of the files, in octal, such as "0440". Default: 0400 for a Secret, 0444 for a Config, 1777 for a tmpfs.
	Mode string `json:"mode,omitempty" project:"confined"`
	// OnChange is what happens when the Secret or Config changes: "Restart", "Signal" or "None". Default Restart.
	OnChange OnChange `json:"onChange,omitempty" project:"confined"`
	// Signal is the signal that the first process of the task gets if OnChange is "Signal". Default SIGHUP.
	Signal string `json:"signal,omitempty" project:"confined"`
	// Template replaces {{ .Node.Name }}, {{ .Task.Name }}, {{ .Task.Slot }} and {{ .Service.Name }} in the files of a Config.
	Template bool `json:"template,omitempty" project:"confined"`
	// Share is the remote directory of a volume on a server. Warren sets it in tasks; it is ignored in a Service.
	Share *Share `json:"share,omitempty"`
	// Extract mounts one file or directory of the archive that is stored under Key, or the whole archive if it is ".". The archive is a
	// gzip-compressed tar file with at most 32Mi in 10,000 entries. The entries keep their modes and numeric owners.
	Extract string `json:"extract,omitempty" project:"confined"`
	// Seed fills a new local volume from an archive instead of from the image. Without follow, it never changes a volume that has data.
	Seed VolumeSeed `json:"seed,omitzero" project:"confined"`
	// ArchiveImage is the image, with its digest, that has the archive of extract or seed in encrypted parts. The Secret then has only
	// their keys. warrenctl makes both for a large directory of a Compose project. Since 0.2.7.
	ArchiveImage string `json:"archiveImage,omitempty"`
	// NoCopy leaves a new volume empty instead of filling it with what the image has at the path.
	NoCopy bool `json:"noCopy,omitempty" project:"confined"`
}

// Tmpfs is a file system in memory. Its files count towards the memory of the task.
type Tmpfs struct {
	// Size is the size limit, such as 64Mi. Default: half of the machine's memory, or the memory limit of the task.
	Size meta.Bytes `json:"size,omitempty" project:"confined"`
	// Percent is the size limit as a percentage of the machine's memory, instead of Size.
	Percent int `json:"percent,omitempty" project:"confined"`
}

func (t *Tmpfs) validate(p *meta.Problems, at string) {
	checkMemorySize(p, at+".size", t.Size)
	switch {
	case t.Percent < 0:
		p.Add(at+".percent", "%d is negative", t.Percent)
	case t.Percent > 0 && t.Size != 0:
		p.Add(at+".percent", "is given along with size; write one of them")
	}
}

// OnChange is what happens when a mounted Secret or Config changes.
type OnChange string

// The values of OnChange.
const (
	ChangeRestarts OnChange = "Restart" // the tasks are replaced one at a time, like after any change of their service
	ChangeSignals  OnChange = "Signal"  // the files are replaced at once, and the task gets a signal
	ChangeSilent   OnChange = "None"    // the files are replaced at once
)

// SecretsDir is the default directory of mounted secrets.
const SecretsDir = "/run/secrets/"

// MaxMounts limits the mounts of a task.
const MaxMounts = 50

// Source is a Secret or Config that a task uses.
type Source struct {
	// Kind is Secret or Config, Name the name of the object.
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Version is the version of the content that the task was created for, or 0 for the latest one.
	Version int64 `json:"version,omitempty"`
}

// Key returns the key of the object.
func (s Source) Key() meta.Key { return meta.Key{Kind: s.Kind, Name: s.Name} }

// Target returns the path in the task.
func (m *Mount) Target() string {
	if m.Path == "" && m.Secret != "" {
		return SecretsDir + m.Secret
	}
	return path.Clean(m.Path)
}

// Source returns the mounted Secret or Config. ok is false for other mounts.
func (m *Mount) Source() (key meta.Key, ok bool) {
	switch {
	case m.Secret != "":
		return meta.Key{Kind: "Secret", Name: m.Secret}, true
	case m.Config != "":
		return meta.Key{Kind: "Config", Name: m.Config}, true
	}
	return meta.Key{}, false
}

// Follows reports whether the files of a running task are updated when their source changes.
func (m *Mount) Follows() bool { return m.OnChange == ChangeSignals || m.OnChange == ChangeSilent }

// ReadsTimeZone reports whether a mount only shows the time zone of the node, which every node allows.
func (m *Mount) ReadsTimeZone() bool {
	return m.ReadOnly && (m.HostPath == "/etc/localtime" || m.HostPath == "/etc/timezone")
}

// RefusedHostPath returns the first host path of any container that a node does not allow, or "". A node that has not
// reported yet refuses none.
func (t *TaskTemplate) RefusedHostPath(n *Node) string {
	for m := range t.AllMounts() {
		if m.HostPath == "" || m.ReadsTimeZone() {
			continue
		}
		name := path.Clean(m.HostPath)
		covers := func(dir string) bool { return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/") }
		if !slices.ContainsFunc(n.Status.HostPaths, covers) && n.Status.Version != "" {
			return name
		}
	}
	return ""
}

// WritesStorage reports whether a task can write to storage that outlives it: a volume or a host path.
func (t *TaskTemplate) WritesStorage() bool {
	for m := range t.AllMounts() {
		if !m.ReadOnly && (m.Volume != "" || m.HostPath != "") {
			return true
		}
	}
	return false
}

// WritesHostPath reports whether a task can write to a file or directory of its node.
func (t *TaskTemplate) WritesHostPath() bool {
	for m := range t.AllMounts() {
		if !m.ReadOnly && m.HostPath != "" {
			return true
		}
	}
	return false
}

// DataPaths returns the host paths at which a task writes data that only its node has, sorted.
func (t *TaskTemplate) DataPaths() []string {
	var paths []string
	for m := range t.AllMounts() {
		if m.HostPath != "" && !m.ReadOnly && !m.SameOnAllNodes && !isSystemPath(m.HostPath) {
			paths = append(paths, path.Clean(m.HostPath))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// systemPaths hold no data of tasks. Many manifests mount them without readOnly.
var systemPaths = []string{"/dev", "/proc", "/sys", "/run", "/var/run", "/etc/localtime", "/etc/timezone"}

func isSystemPath(name string) bool {
	name = path.Clean(name) + "/"
	if strings.HasPrefix(name, "/run/media/") { // where udisks mounts disks
		return false
	}
	return slices.ContainsFunc(systemPaths, func(dir string) bool { return strings.HasPrefix(name, dir+"/") })
}

// CommonStorage returns a mount of t whose volume or host path other writes, too, or nil. Unless the two run on the same
// node, only storage counts that several nodes reach.
func (t *TaskTemplate) CommonStorage(other *TaskTemplate, sameNode bool) *Mount {
	for a := range t.AllMounts() {
		for b := range other.AllMounts() {
			if !a.ReadOnly && !b.ReadOnly && a.overlaps(b, sameNode) {
				return a
			}
		}
	}
	return nil
}

func (m *Mount) overlaps(other *Mount, sameNode bool) bool {
	switch {
	case m.Share != nil && other.Share != nil: // two volumes may name one directory
		return nested(path.Join(m.Share.Source, m.Share.Path), path.Join(other.Share.Source, other.Share.Path))
	case m.Volume != "":
		return m.Volume == other.Volume
	case m.HostPath == "" || other.HostPath == "" || isSystemPath(m.HostPath):
		return false
	}
	reachable := sameNode || m.SameOnAllNodes || other.SameOnAllNodes
	return reachable && nested(m.HostPath, other.HostPath)
}

// nested reports whether two paths are equal, or one is below the other.
func nested(a, b string) bool {
	a = strings.TrimSuffix(path.Clean(a), "/") + "/"
	b = strings.TrimSuffix(path.Clean(b), "/") + "/"
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

// UnmountedPaths returns the volumes of their images at which tasks run without a mount, sorted. One that has not started may yet get them.
func UnmountedPaths(tasks ...*Task) (paths []string) {
	for _, t := range tasks {
		if t.Metadata.Deleted.IsZero() && !t.Status.StartedAt.IsZero() {
			paths = append(paths, t.Status.Unmounted...)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Unmounted returns the paths among the volumes of an image that need a mount of their own, as far as there is room for more mounts. A
// path below another mount does not: a volume there would hide the data that the task has written to that one.
func (t *TaskTemplate) Unmounted(volumes []string) (paths []string) {
	var mounted []string
	for i := range t.Mounts {
		mounted = append(mounted, t.Mounts[i].Target())
	}
	for _, p := range volumes {
		p = path.Join("/", p)
		covers := func(dir string) bool { return strings.HasPrefix(p+"/", dir+"/") }
		if len(mounted) < MaxMounts && !isReserved(p) && !strings.ContainsRune(p, 0) && !slices.ContainsFunc(mounted, covers) {
			paths, mounted = append(paths, p), append(mounted, p)
		}
	}
	return paths
}

// Sources returns the Secrets and Configs that a template uses, sorted by kind and name. A change of a pinned one replaces the tasks.
func (t *TaskTemplate) Sources() (all, pinned []meta.Key) {
	for m := range t.AllMounts() {
		if key, ok := m.Source(); ok {
			all = append(all, key)
			if !m.Follows() {
				pinned = append(pinned, key)
			}
		}
		if m.Seed.Secret != "" {
			key := meta.Key{Kind: "Secret", Name: m.Seed.Secret}
			all = append(all, key)
			if m.Seed.Follow { // otherwise the volume of a running task is filled already
				pinned = append(pinned, key)
			}
		}
	}
	for _, use := range t.envUses() {
		all, pinned = append(all, use.From), append(pinned, use.From)
	}
	if t.ImageCredentials != "" {
		all = append(all, meta.Key{Kind: "Secret", Name: t.ImageCredentials}) // a running task does not need a new one
	}
	return uniqueKeys(all), uniqueKeys(pinned)
}

func uniqueKeys(keys []meta.Key) []meta.Key {
	slices.SortFunc(keys, func(a, b meta.Key) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(keys)
}

var modeForm = meta.Pattern(`^0?[0-7]{3,4}$`)

// reserved are paths that Warren or the kernel provides.
var reserved = []string{"/", "/proc", "/sys", "/dev", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}

func isReserved(target string) bool {
	return slices.Contains(reserved, target) || strings.HasPrefix(target, "/proc/") || strings.HasPrefix(target, "/sys/")
}

// showsNodeFile reports whether a host path takes the place of a reserved path, as /dev:/dev does in Docker.
// runc allows no mount at / or in /proc.
func (m *Mount) showsNodeFile() bool {
	return m.HostPath != "" && isReserved(m.Target()) && !nested(m.Target(), "/proc")
}

func (t *TaskTemplate) checkMounts(p *meta.Problems, at string) {
	if len(t.Mounts) > MaxMounts {
		p.Add(at, "has %d entries; at most %d are allowed", len(t.Mounts), MaxMounts)
	}
	seen := map[string]int{}
	for i := range t.Mounts {
		m, here := &t.Mounts[i], at+index(i)
		if !m.checkKind(p, here) {
			continue
		}
		m.checkFiles(p, here)
		m.checkArchives(p, here)
		m.checkWritable(p, here)
		target := m.Target()
		switch other, twice := seen[target]; {
		case m.Path == "" && m.Secret == "":
			p.Add(here+".path", "is required, e.g. /etc/myapp")
		case m.Path != "" && !path.IsAbs(m.Path) || strings.ContainsRune(m.Path, 0):
			p.Add(here+".path", "%q is not absolute; it must begin with '/'", m.Path)
		case isReserved(target) && !m.showsNodeFile():
			p.Add(here+".path", "%s cannot be mounted over; choose another path", target)
		case twice:
			p.Add(here+".path", "%s is taken by %s[%d]; choose another path", target, at, other)
		}
		seen[target] = i
	}
}

// checkKind checks that a mount has exactly one source.
func (m *Mount) checkKind(p *meta.Problems, at string) bool {
	var has []string
	for _, x := range []struct {
		name string
		set  bool
	}{{"volume", m.Volume != ""}, {"secret", m.Secret != ""}, {"config", m.Config != ""}, {"tmpfs", m.Tmpfs != nil},
		{"emptyDir", m.EmptyDir != nil}, {"hostPath", m.HostPath != ""}} {
		if x.set {
			has = append(has, x.name)
		}
	}
	switch {
	case len(has) == 0:
		p.Add(at, "does not say what to mount; write one of volume, secret, config, tmpfs, emptyDir and hostPath")
	case len(has) > 1:
		p.Add(at, "has %s; exactly one of them is allowed in a mount", strings.Join(has, " and "))
	}
	return len(has) == 1
}

// checkFiles checks the fields that only apply to some sources.
func (m *Mount) checkFiles(p *meta.Problems, at string) {
	key, source := m.Source()
	if source {
		if why := meta.CheckName(key.Name); why != "" {
			p.Add(at+"."+strings.ToLower(key.Kind), "%s", why)
		}
	}
	if why := meta.CheckName(m.Volume); m.Volume != "" && why != "" {
		p.Add(at+".volume", "%s", why)
	}
	only := func(field string, set, allowed bool, with string) {
		if set && !allowed {
			p.Add(at+"."+field, "only has an effect with %s; leave it out", with)
		}
	}
	only("key", m.Key != "", source, "secret and config")
	only("optional", m.Optional, source && !m.Follows(), "secret and config, and onChange Restart")
	only("onChange", m.OnChange != "", source, "secret and config")
	only("signal", m.Signal != "", m.OnChange == ChangeSignals, "onChange Signal")
	only("sameOnAllNodes", m.SameOnAllNodes, m.HostPath != "", "hostPath")
	only("template", m.Template, m.Config != "", "config")
	only("uid", m.UID != nil, source || m.Tmpfs != nil, "secret, config and tmpfs")
	only("gid", m.GID != nil, source || m.Tmpfs != nil, "secret, config and tmpfs")
	only("mode", m.Mode != "", source || m.Tmpfs != nil, "secret, config and tmpfs")
	changes := []string{string(ChangeRestarts), string(ChangeSignals), string(ChangeSilent)}
	switch {
	case m.OnChange != "" && !slices.Contains(changes, string(m.OnChange)):
		p.Add(at+".onChange", "%s", notAllowed(string(m.OnChange), changes))
	case m.Follows() && m.Key != "":
		p.Add(at+".key", "one file cannot be replaced under a running task; leave key out, so that the directory is mounted, or use onChange Restart")
	}
	if m.Signal != "" && !slices.Contains(Signals, m.Signal) {
		p.Add(at+".signal", "%s", notAllowed(m.Signal, Signals))
	}
	if m.Mode != "" && !modeForm().MatchString(m.Mode) {
		p.Add(at+".mode", "%q are not valid permissions; write them in octal, like \"0440\"", m.Mode)
	}
	checkID(p, at+".uid", m.UID)
	checkID(p, at+".gid", m.GID)
	m.EmptyDir.validate(p, at+".emptyDir")
	if m.Tmpfs != nil {
		m.Tmpfs.validate(p, at+".tmpfs")
	}
	if m.HostPath != "" && !path.IsAbs(m.HostPath) {
		p.Add(at+".hostPath", "%q is not absolute; it must begin with '/'", m.HostPath)
	}
}

func checkMemorySize(p *meta.Problems, at string, size meta.Bytes) {
	if size != 0 && size < MinTmpfs {
		p.Add(at, "%d bytes is too small; at least %s are needed. Write the unit, like %dMi", int64(size), MinTmpfs, int64(size))
	}
}
