package v1

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Share is a directory on a server, as the volume defined it when the task was created.
type Share struct {
	// Driver, Source, Options, Path and Credentials are those of the volume.
	Driver      VolumeDriver `json:"driver"`
	Source      string       `json:"source"`
	Options     string       `json:"options,omitempty"`
	Path        string       `json:"path,omitempty"`
	Credentials string       `json:"credentials,omitempty"`
	// Lease is set for the only writer: how long it may go on when no manager confirms its lease.
	Lease meta.Duration `json:"lease,omitempty"`
}

// Share returns what a task gets of a remote volume, or nil for a local one.
func (s *VolumeSpec) Share() *Share {
	if !s.Remote() {
		return nil
	}
	return &Share{Driver: s.Driver, Source: s.Source, Options: s.Options, Path: s.Path, Credentials: s.Credentials}
}

// Remote reports whether the data is on a server, not on a node.
func (s *VolumeSpec) Remote() bool { return s.Driver == DriverNFS || s.Driver == DriverCIFS }

// CheckOnNode returns an error for a remote volume: nodes cannot snapshot, back up or move its data.
func CheckOnNode(v *Volume) error {
	if !v.Spec.Remote() {
		return nil
	}
	return fmt.Errorf("volume %s is on a server, %s; snapshots, backups and moves are for data on a node", v.Metadata.Name, v.Spec.Source)
}

// References implements meta.Referrer.
func (s *VolumeSpec) References() []meta.Key {
	if s.Credentials == "" {
		return nil
	}
	return []meta.Key{{Kind: "Secret", Name: s.Credentials}}
}

// ServerOf returns the server in a source, or "" if it is invalid.
func ServerOf(driver VolumeDriver, source string) string {
	if driver == DriverCIFS {
		rest, ok := strings.CutPrefix(source, "//")
		if server, share, _ := strings.Cut(rest, "/"); ok && strings.Trim(share, "/") != "" {
			return server
		}
		return ""
	}
	at := strings.Index(source, ":/")
	return strings.Trim(source[:max(at, 0)], "[]")
}

func (s *VolumeSpec) checkRemote(p *meta.Problems, at string) {
	only := func(field string, set, allowed bool, with string) {
		if set && !allowed {
			p.Add(at+"."+field, "only has an effect with %s; leave it out", with)
		}
	}
	shared := s.Remote()
	const servers = "driver NFS and CIFS"
	only("source", s.Source != "", shared, servers)
	only("options", s.Options != "", shared, servers)
	only("path", s.Path != "", shared, servers)
	only("credentials", s.Credentials != "", s.Driver == DriverCIFS, "driver CIFS")
	if why := meta.CheckName(s.Credentials); s.Credentials != "" && why != "" {
		p.Add(at+".credentials", "%s", why)
	}
	if !shared {
		return
	}
	for _, x := range []struct {
		field string
		set   bool
		why   string
	}{
		{"node", s.Node != "", "no node holds the data, and every node can use it"},
		{"adopt", s.Adopt != "", "no node has the data; source and path say where it is"},
		{"size", s.Size != 0, "the server decides how much it holds"},
		{"retain", s.Retain == RetainDelete, "data on a server is never deleted"},
		{"snapshots", s.Snapshots != VolumeSnapshots{}, "only the server can create them"},
		{"backup", s.Backup != VolumeBackup{}, "back up the server instead"},
		{"owner", s.Owner != "", "set it on the server"},
		{"standby", s.Standby != VolumeStandby{}, "every node can use the data on the server"},
	} {
		if x.set {
			p.Add(at+"."+x.field, "only has an effect with driver Local: %s; leave it out", x.why)
		}
	}
	if form := map[VolumeDriver]string{DriverNFS: "server:/path", DriverCIFS: "//server/share"}[s.Driver]; ServerOf(s.Driver, s.Source) == "" {
		p.Add(at+".source", "%q is not a valid location on a server; write %s", s.Source, form)
	}
	if clean := path.Clean("/" + s.Path); s.Path != "" && strings.Trim(s.Path, "/") != clean[1:] {
		p.Add(at+".path", "%q is not a valid path below the source; write it without '.' and '..'", s.Path)
	}
	for _, o := range strings.Split(s.Options, ",") {
		name, _, _ := strings.Cut(strings.TrimSpace(o), "=")
		if slices.Contains([]string{"user", "username", "pass", "password", "password2", "cred", "credentials", "domain"}, strings.ToLower(name)) && strings.Contains(o, "=") {
			p.Add(at+".options", "%s would not be secret here; put username and password into a Secret, and write its name into credentials", name)
		}
	}
}

// MountsVolume reports whether a template mounts a volume, and whether it writes it.
func (t *TaskTemplate) MountsVolume(volume string) (writes, uses bool) {
	for m := range t.AllMounts() {
		if m.Volume == volume {
			writes, uses = writes || !m.ReadOnly, true
		}
	}
	return writes, uses
}

// A remote volume with a single writer has no node that could enforce that. So the leader gives one task the finalizer
// WriterFinalizer, and takes it away only when nothing of that task runs any more. A disconnected node stops such a task by itself
// when its lease has expired.

// WriterFinalizer is the finalizer of tasks that are the only writer of a remote volume.
const WriterFinalizer = "writers"

// ExclusiveVolumes returns the remote volumes of which the task has to be the only writer.
func (t *TaskTemplate) ExclusiveVolumes() (names []string) {
	for m := range t.AllMounts() {
		if m.Exclusive() && !slices.Contains(names, m.Volume) {
			names = append(names, m.Volume)
		}
	}
	return names
}

// Exclusive reports whether the mount is a remote volume that no other task may write.
func (m *Mount) Exclusive() bool { return m.Share != nil && m.Share.Lease > 0 && !m.ReadOnly }

// Lease returns how long a task may go on without a manager that confirms its lease, or 0 if it needs none.
func (t *TaskTemplate) Lease() (shortest time.Duration) {
	for m := range t.AllMounts() {
		if m.Exclusive() && (shortest == 0 || time.Duration(m.Share.Lease) < shortest) {
			shortest = time.Duration(m.Share.Lease)
		}
	}
	return shortest
}

// MayWrite reports whether a task holds WriterFinalizer.
func MayWrite(t *Task) bool { return slices.Contains(t.Metadata.Finalizers, WriterFinalizer) }

// LeaseWait returns how long to wait until a task with a lease has certainly stopped, even if its node has a slow clock and busy
// processors.
func LeaseWait(lease time.Duration) time.Duration { return lease + lease/100 + 5*time.Second }

// errNotWriter is the error for a task that may not write, or no longer.
var errNotWriter = errors.New("another task may write it")

// ConfirmWriter returns nil if a task may renew its lease or, with begins, start a process. The lease counts from before the call; get
// reads the state of a majority of managers. A task that is being deleted may take its time to stop, unless its node is down: then the
// leader only waits for the lease.
func ConfirmWriter(get func(meta.Key) (meta.Object, error), task string, uid int64, begins bool) error {
	o, err := get(meta.Key{Kind: TaskKind.Name, Name: task})
	if err != nil {
		return err
	}
	t := o.(*Task)
	switch m := &t.Metadata; {
	case m.UID != uid || !MayWrite(t) || t.Status.Phase.Terminal():
		return errNotWriter
	case !HeldByNode(t):
		return errors.New("the managers do not know yet that this node has the task") // it could disappear from the store while it runs
	case m.Deleted.IsZero():
		return nil
	case begins:
		return errNotWriter
	}
	if o, err = get(meta.Key{Kind: NodeKind.Name, Name: t.Spec.Node}); err != nil {
		return err
	}
	if o.(*Node).Status.State == NodeDown {
		return errNotWriter
	}
	return nil
}
