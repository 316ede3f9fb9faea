package v1

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Volume is a directory that outlives the tasks that use it.
type Volume = meta.Resource[VolumeSpec, VolumeStatus]

// VolumeSpec is written by users.
type VolumeSpec struct {
	// Driver is Local, NFS or CIFS. Default Local: the data is on the node that used the volume first, and tasks that use it run
	// there. With NFS and CIFS the data is on a server, and tasks run on any node.
	Driver VolumeDriver `json:"driver,omitempty" project:"confined"`
	// Access is SingleWriter, ManyWriters or ManyReaders. Default SingleWriter: one task at a time writes the volume, and a new task
	// starts when the old one has stopped. With ManyReaders all mounts are readOnly.
	Access VolumeAccess `json:"access,omitempty" project:"confined"`
	// Retain is what happens to the data when the Volume is deleted: Keep or Delete. Default Keep: the data stays on its node, and a new volume of
	// the same name gets it back.
	Retain VolumeRetain `json:"retain,omitempty" project:"confined"`
	// Size is the maximum size of the data, like 10Gi. It is enforced if the disk supports project quotas, and only reported
	// otherwise. Default: no limit.
	Size meta.Bytes `json:"size,omitempty" project:"confined"`
	// Node is the node that should hold the data. Data on another node is moved there. Default: the data stays where it is.
	Node string `json:"node,omitempty" project:"confined"`
	// Adopt takes over the data of a deleted volume, by the name that the deletion reported, such as db-17. It requires Node.
	Adopt string `json:"adopt,omitempty"`
	// PerSlot gives each replica of a service its own volume, called NAME-SLOT, or NAME-NODE in a global service. These volumes are
	// created on demand, with the settings of this one.
	PerSlot bool `json:"perSlot,omitempty" project:"confined"`
	// SlotOf is the PerSlot volume that this volume belongs to. Set it to create the volume of a slot with adopted data.
	SlotOf string `json:"slotOf,omitempty"`
	// Snapshots configures how often to take snapshots, and how many to keep.
	Snapshots VolumeSnapshots `json:"snapshots,omitzero" project:"confined"`
	// Backup configures how often to back up the volume, and where to.
	Backup VolumeBackup `json:"backup,omitzero" project:"confined"`
	// Standby keeps a copy of the data on another node, which can take over.
	Standby VolumeStandby `json:"standby,omitzero" project:"confined"`
	// Owner is the user and group of the top directory, like "1000:1000", or "Task" for those of a task that could not
	// write otherwise. It applies to a new volume, and to an empty one that its task cannot write. It never takes write
	// access from the task's user or the image's. Default: as in the image.
	Owner string `json:"owner,omitempty" project:"confined"`
	// Mode is the permissions that the top directory gets with its owner, in octal. Default "0755".
	Mode string `json:"mode,omitempty" project:"confined"`
	// Source is the directory on the server: server:/path for NFS, //server/share for CIFS.
	Source string `json:"source,omitempty"`
	// Options are mount options, like noatime,vers=4.1.
	Options string `json:"options,omitempty"`
	// Path is a subdirectory of the source. It is created if it does not exist. Default: the whole source.
	Path string `json:"path,omitempty" project:"confined"`
	// Credentials is the name of a Secret for CIFS with the keys username, password and optionally domain.
	Credentials string `json:"credentials,omitempty"`
}

// VolumeDriver says where the data of a volume is stored.
type VolumeDriver string

// VolumeAccess says who may use a volume at the same time.
type VolumeAccess string

// VolumeRetain is what happens to the data of a deleted volume.
type VolumeRetain string

// The values of a volume's fields.
const (
	DriverLocal  VolumeDriver = "Local"
	DriverNFS    VolumeDriver = "NFS"
	DriverCIFS   VolumeDriver = "CIFS"
	SingleWriter VolumeAccess = "SingleWriter"
	ManyWriters  VolumeAccess = "ManyWriters"
	ManyReaders  VolumeAccess = "ManyReaders"
	RetainKeep   VolumeRetain = "Keep"
	RetainDelete VolumeRetain = "Delete"
)

// VolumeStatus is written by the agent of the volume's node, and Node by the scheduler.
type VolumeStatus struct {
	// Node is where the data is; empty until a task uses the volume.
	Node string `json:"node,omitempty"`
	// Path is the directory on the node.
	Path string `json:"path,omitempty"`
	// Made is set once the data exists. From then on a missing directory is an error, and is not replaced by an empty one.
	Made bool `json:"made,omitempty"`
	// Used and Free are the sizes of the data and of the free space on its file system, in bytes. They are rounded, and only updated
	// after larger changes.
	Used meta.Bytes `json:"used,omitempty"`
	Free meta.Bytes `json:"free,omitempty"`
	// Enforced is set if the disk enforces size.
	Enforced bool `json:"enforced,omitempty"`
	// Conversion is the state of a move into the node's automatic pool.
	Conversion VolumeConversion `json:"conversion,omitzero"`
	// Move is the state of a move to another node.
	Move VolumeMove `json:"move,omitzero"`
	// Step is work on the data that the tasks are stopped for.
	Step VolumeStep `json:"step,omitzero"`
	// StepResult is how the last step ended.
	StepResult VolumeStepResult `json:"stepResult,omitzero"`
	// Inherited has the records of the data that a step has last brought, in an internal format.
	Inherited string `json:"inherited,omitempty"`
	// Checkpoint is the snapshot from before an update, until that has proved itself. Since 0.2.7.
	Checkpoint VolumeCheckpoint `json:"checkpoint,omitzero"`
	// Replaced is the last restore, import or reset by an operation. Since 0.2.7.
	Replaced VolumeRestore `json:"replaced,omitzero"`
	// Restored is the last restore of a snapshot. Since 0.2.7.
	Restored VolumeRestore `json:"restored,omitzero"`
	// Backup is the state of the scheduled backups.
	Backup VolumeBackupStatus `json:"backup,omitzero"`
	// Standby is the state of the copy on another node.
	Standby VolumeStandbyStatus `json:"standby,omitzero"`
	// Conditions: Ready while the data is available, and Fits while it does not exceed size. The reason of Storage is
	// Pool, Reflink, Plain or OwnDisk; on the last two, each copy and backup reads all of every changed file.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// ConditionFits is True while the data of a volume does not exceed its size.
const ConditionFits = "Fits"

// Kind implements meta.Spec.
func (*VolumeSpec) Kind() string { return "Volume" }

// DeleteProtected implements meta.DeleteProtected.
func (*VolumeSpec) DeleteProtected() {}

// Default implements meta.Spec.
func (s *VolumeSpec) Default() {
	s.Driver = cmp.Or(s.Driver, DriverLocal)
	s.Access = cmp.Or(s.Access, SingleWriter)
	s.Retain = cmp.Or(s.Retain, RetainKeep)
	s.Snapshots.setDefaults()
	s.Backup.setDefaults()
	s.Standby.setDefaults()
}

// Validate implements meta.Spec.
func (s *VolumeSpec) Validate(p *meta.Problems, at string) {
	for _, x := range []struct {
		field, value string
		allowed      []string
	}{
		{"driver", string(s.Driver), []string{string(DriverLocal), string(DriverNFS), string(DriverCIFS)}},
		{"access", string(s.Access), []string{string(SingleWriter), string(ManyWriters), string(ManyReaders)}},
		{"retain", string(s.Retain), []string{string(RetainKeep), string(RetainDelete)}},
	} {
		if !slices.Contains(x.allowed, x.value) {
			p.Add(at+"."+x.field, "%s", notAllowed(x.value, x.allowed))
		}
	}
	if why := meta.CheckName(s.Node); s.Node != "" && why != "" {
		p.Add(at+".node", "%s", why)
	}
	s.checkSlots(p, at)
	s.Snapshots.validate(p, at+".snapshots")
	s.Backup.validate(p, at+".backup")
	s.Standby.validate(p, at+".standby")
	s.checkRemote(p, at)
	s.checkOwner(p, at)
	if s.Size < 0 {
		p.Add(at+".size", "%d is negative", int64(s.Size))
	}
	switch {
	case s.Adopt != "" && !dataIDPattern().MatchString(s.Adopt):
		p.Add(at+".adopt", "%q is not the data of a deleted volume, which has a name like db-17", s.Adopt)
	case s.Adopt != "" && s.Node == "":
		p.Add(at+".node", "is required with adopt: the node that holds the data")
	}
}

// dataIDPattern matches the name of a volume's data on its node: the name and the UID of the volume.
var dataIDPattern = meta.Pattern(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?-[0-9]+$`)

// volumeFixed refuses changes that existing data or running tasks do not allow.
func volumeFixed(was, is meta.Object, p *meta.Problems) {
	old, now := was.(*Volume), is.(*Volume)
	at := old.Status.Node
	if old.Status.Made && now.Spec.Adopt != old.Spec.Adopt && now.Spec.Adopt != "" {
		p.Add("spec.adopt", "the volume already has data; to replace it: warrenctl volume adopt %s %s", now.Metadata.Name, now.Spec.Adopt)
	}
	slotsFixed(old, now, p)
	if old.Spec.Driver != now.Spec.Driver {
		p.Add("spec.driver", "cannot be changed from %s; create another volume", old.Spec.Driver)
	}
	if now.Spec.Remote() && old.Spec.Access == ManyWriters && now.Spec.Access == SingleWriter {
		p.Add("spec.access", "many tasks may already be writing to it, so it stays ManyWriters; for a single writer delete the volume with its services, and create it again")
	}
	if at == "" || accessCompatible(old.Spec.Access, now.Spec.Access) {
		return
	}
	anew := ""
	if RetainedPath(old) != "" {
		anew = ", with node: " + at + " and adopt: " + DataID(old.Metadata.Name, old.Metadata.UID)
	}
	many, other := "many tasks", "for a single writer"
	if old.Spec.Access == SingleWriter {
		many = "a task"
	}
	if now.Spec.Access == ManyReaders {
		other = "to make it read-only"
	}
	p.Add("spec.access", "%s may already be writing to it, so it stays %s; %s delete the volume with its services, and create it again%s", many, old.Spec.Access, other, anew)
}

// accessCompatible reports whether the current users of a volume may continue after a change of its access.
func accessCompatible(was, is VolumeAccess) bool {
	return was == is || was == ManyReaders || was == SingleWriter && is == ManyWriters
}

// volumeIndex finds a volume by all nodes that have a copy of its data.
func volumeIndex(o meta.Object) []meta.IndexEntry {
	v := o.(*Volume)
	all := []meta.IndexEntry{{Index: ByNode, Value: v.Status.Node}}
	if to := v.Status.Move.To; to != "" {
		all = append(all, meta.IndexEntry{Index: ByNode, Value: to})
	}
	if node := v.Status.Standby.Node; node != "" && node != v.Status.Move.To {
		all = append(all, meta.IndexEntry{Index: ByNode, Value: node})
	}
	for _, node := range meta.SortedKeys(v.Status.Move.Leftovers) {
		all = append(all, meta.IndexEntry{Index: ByNode, Value: node})
	}
	return all
}

// volumeHostedOn returns the node with the data. If that node is gone, nobody removes the data.
func volumeHostedOn(o meta.Object) meta.Key {
	if node := o.(*Volume).Status.Node; node != "" {
		return meta.Key{Kind: "Node", Name: node}
	}
	return meta.Key{}
}

func (t *TaskTemplate) volumeKeys() (keys []meta.Key) {
	for _, name := range meta.SortedKeys(t.Volumes()) {
		keys = append(keys, meta.Key{Kind: "Volume", Name: name})
	}
	return keys
}

// DataID returns the name of a volume's data on its node, like db-17.
func DataID(name string, uid int64) string { return name + "-" + strconv.FormatInt(uid, 10) }

// RetainedPath returns the directory of the data after the volume was deleted, or "" if the data is deleted, too.
func RetainedPath(v *Volume) string {
	if !v.Status.Made || v.Spec.Retain != RetainKeep {
		return ""
	}
	return path.Join(path.Dir(path.Dir(v.Status.Path)), "kept", DataID(v.Metadata.Name, v.Metadata.UID))
}

// Volumes returns the names of the local volumes that a template mounts, and whether it writes them. Remote volumes of a task are not
// included, since they do not tie it to a node.
func (t *TaskTemplate) Volumes() map[string]bool {
	var all map[string]bool
	for m := range t.AllMounts() {
		if m.Volume != "" && m.Share == nil {
			if all == nil {
				all = map[string]bool{}
			}
			all[m.Volume] = all[m.Volume] || !m.ReadOnly
		}
	}
	return all
}

var volumeColumns = []meta.Column{
	column("NODE", func(v *Volume, _ time.Time) string {
		if v.Spec.PerSlot {
			return "per slot"
		}
		if v.Spec.Remote() {
			return "any"
		}
		return cmp.Or(v.Status.Node, "-")
	}),
	column("USED", func(v *Volume, _ time.Time) string {
		if !v.Status.Made {
			return "-"
		}
		return Size(v.Status.Used)
	}),
	column("AGE", func(v *Volume, now time.Time) string { return Age(v.Metadata.Created, now) }),
	wideColumn("STANDBY", standbyAge),
}

// ParseDataID is the inverse of DataID. It returns an empty name for other texts.
func ParseDataID(id string) (name string, uid int64) {
	at := strings.LastIndexByte(id, '-')
	if at < 1 || !dataIDPattern().MatchString(id) {
		return "", 0
	}
	uid, err := strconv.ParseInt(id[at+1:], 10, 64)
	if err != nil {
		return "", 0
	}
	return id[:at], uid
}

// SlotVolumeName returns the name of the volume of a slot: that of the volume with perSlot, followed by the number of the slot, or by
// the node in a global service.
func SlotVolumeName(pattern string, slot int, node string) string {
	return pattern + "-" + cmp.Or(node, strconv.Itoa(slot))
}

// Annotations of the Volume for a path that an image declares: its service, and that path.
const (
	AnnotationImageVolumeOf   = "warren.io/image-volume-of"
	AnnotationImageVolumePath = "warren.io/image-volume-path"
)

// AnnotationRestored marks a volume that a restore or an import has created. If its name is that of a slot, it joins the volume with
// perSlot when that is applied later.
const AnnotationRestored = "warren.io/restored"

// IsSlotName reports whether a name can be that of a slot of the volume pattern. isNode tells the names of nodes.
func IsSlotName(name, pattern string, isNode func(string) bool) bool {
	slot, ok := strings.CutPrefix(name, pattern+"-")
	return ok && slot != "" && (strings.Trim(slot, "0123456789") == "" || isNode(slot))
}

// SlotVolumeSpec returns the spec of the volume of a slot: that of the volume with perSlot, except for node and adopt. On a server
// each slot has its own directory.
func SlotVolumeSpec(pattern *Volume, name string, own VolumeSpec) VolumeSpec {
	s := meta.CloneOf(pattern).Spec
	if s.Remote() {
		s.Path = path.Join(s.Path, name)
	}
	s.PerSlot, s.SlotOf, s.Node, s.Adopt = false, pattern.Metadata.Name, own.Node, own.Adopt
	return s
}

func (s *VolumeSpec) checkSlots(p *meta.Problems, at string) {
	if why := meta.CheckName(s.SlotOf); s.SlotOf != "" && why != "" {
		p.Add(at+".slotOf", "%s", why)
	}
	if !s.PerSlot {
		return
	}
	for _, x := range []struct{ field, value string }{{"node", s.Node}, {"adopt", s.Adopt}, {"slotOf", s.SlotOf}} {
		if x.value != "" {
			p.Add(at+"."+x.field, "has no effect with perSlot; write it into the volume of a slot, whose name ends with the slot's number")
		}
	}
}

// slotsFixed refuses changes of perSlot and slotOf.
func slotsFixed(old, now *Volume, p *meta.Problems) {
	if old.Spec.PerSlot != now.Spec.PerSlot {
		p.Add("spec.perSlot", "cannot be changed; delete the volume with its services, and create it again")
	}
	switch was := old.Spec.SlotOf; {
	case was == now.Spec.SlotOf, was == "" && old.Metadata.Annotations[AnnotationRestored] != "":
	case was != "":
		p.Add("spec.slotOf", "it is one of the per-slot volumes of %s, which cannot be changed; use a different name for a new volume", was)
	default:
		p.Add("spec.slotOf", "it is a standalone volume, which cannot be changed; create another one")
	}
}

// References implements meta.Referrer: only tasks refer to the volumes of slots.
func (s *TaskSpec) References() (keys []meta.Key) {
	for _, name := range s.SlotVolumes {
		keys = append(keys, meta.Key{Kind: "Volume", Name: name})
	}
	return keys
}

// VolumeMove is the state of moving the data of a volume to another node. The data stays where it is until the copy is complete.
type VolumeMove struct {
	// Turn counts the decisions about moves of the volume. Reports of nodes are valid for one turn.
	Turn int64 `json:"turn,omitempty"`
	// To is the node that copies the data.
	To string `json:"to,omitempty"`
	// Phase is Copying while tasks continue, and Stopping while they are stopped for the rest of the copy. It is FailingOver or
	// Promoting while the standby takes over without the volume's node, by itself or on request.
	Phase VolumeMovePhase `json:"phase,omitempty"`
	// Leftovers are nodes with an obsolete copy, and the turn since which it is obsolete. They remove it as soon as possible.
	Leftovers map[string]int64 `json:"leftovers,omitempty"`
	// Still is the turn in which the old node guarantees that nobody writes the data.
	Still int64 `json:"still,omitempty"`
	// Near is the turn in which the new node had nearly all data, Arrived the one in which it had all of it on disk.
	Near    int64 `json:"near,omitempty"`
	Arrived int64 `json:"arrived,omitempty"`
	// Cleared is the turn in which the node ClearedBy has removed its obsolete copy.
	Cleared   int64  `json:"cleared,omitempty"`
	ClearedBy string `json:"clearedBy,omitempty"`
	// Copied is the number of bytes copied in the current pass. There are further passes until little is left to copy.
	Copied meta.Bytes `json:"copied,omitempty"`
	// Pass is the number of the pass.
	Pass int `json:"pass,omitempty"`
	// Message is why the new node cannot copy the data.
	Message string `json:"message,omitempty"`
}

// VolumeMovePhase is the phase of a move.
type VolumeMovePhase string

// The values of VolumeMovePhase.
const (
	MoveCopying  VolumeMovePhase = "Copying"
	MoveStopping VolumeMovePhase = "Stopping"

	MoveFailingOver VolumeMovePhase = "FailingOver"
	MovePromoting   VolumeMovePhase = "Promoting"
)

// MoveStopsTasks reports whether the data is about to change its node. Until then no task can use the volume.
func MoveStopsTasks(v *Volume) bool {
	return v.Status.Move.To != "" && v.Status.Move.Phase == MoveStopping
}

// HasCopy reports whether a node has the data of a volume, copies it, or has an obsolete copy.
func HasCopy(v *Volume, node string) bool {
	m := &v.Status.Move
	return v.Status.Node == node || m.To == node || m.Leftovers[node] != 0 || node != "" && v.Status.Standby.Node == node
}

// SameMove reports whether two versions of a volume have the same decisions about moves, steps and the standby, regardless of what nodes report.
func SameMove(a, b *Volume) bool {
	if a.Status.Standby.Turn != b.Status.Standby.Turn {
		return false
	}
	x, y := &a.Status.Move, &b.Status.Move
	return x.Turn == y.Turn && x.To == y.To && x.Phase == y.Phase && len(x.Leftovers) == len(y.Leftovers) && a.Status.Step == b.Status.Step
}
