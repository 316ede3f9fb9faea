package reconciler

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
)

// checkVolumes finds the first missing volume of a template, and those of which a task has to be the only writer.
func (s *dependencies) checkVolumes(tx *control.Tx, svc *v1.Service) {
	writes := svc.Spec.Volumes()
	for _, name := range meta.SortedKeys(writes) {
		switch v, ok := control.Get[v1.Volume](tx, name); {
		case isAnonymous(tx, svc, name, v):
			s.checkAnonymousVolumes(tx, svc, name)
		case !ok:
			s.setMissing("volume %s does not exist; create it: warrenctl create volume %s", name, name)
		case !v.Metadata.Deleted.IsZero():
			s.setMissing("volume %s is being deleted", name)
		case writes[name] && v.Spec.Access == v1.ManyReaders:
			s.setMissing("volume %s has access ManyReaders, so it is read-only; write readOnly: true at its mount", name)
		case v.Spec.Remote() && seeds(&svc.Spec.TaskTemplate, name):
			s.setMissing("volume %s is on a server, and only local volumes are filled; leave out seed at its mount", name)
		case v.Spec.PerSlot || v.Spec.Remote():
			s.checkSlotVolumes(tx, svc, v)
		case writes[name] && v.Spec.Access == v1.SingleWriter:
			s.exclusive = append(s.exclusive, name)
		}
	}
}

func seeds(t *v1.TaskTemplate, volume string) bool {
	for m := range t.AllMounts() {
		if m.Volume == volume && m.Seed.Secret != "" {
			return true
		}
	}
	return false
}

// waitsForData reports whether a task stays on a node that is down, since its data is only there.
func (d *planner) waitsForData(t *v1.Task) bool {
	names := meta.SortedKeys(t.Spec.Volumes())
	if len(names) == 0 || d.named[t.Spec.Node] == nil || d.displaced(t) != "" {
		return false
	}
	d.explain(t, "node %s is down, and has volume %s; the task resumes there when the node is back", t.Spec.Node, strings.Join(names, " and "))
	return true
}

// writesFirst reports whether a task writes a volume that its successor can only write when it has stopped.
func (w *observed) writesFirst(t *v1.Task) bool { return writesAny(&t.Spec.TaskTemplate, w.exclusive) }

// displaced returns why a task has to stop because one of its volumes is worked on, moves to another node or is there already, or "".
// Its successor starts where the data is.
func (w *observed) displaced(t *v1.Task) string {
	mounts := t.Spec.Volumes()
	for _, v := range w.mounted {
		if _, uses := mounts[v.Metadata.Name]; !uses || t.Spec.Node == "" || t.Status.Phase.Terminal() {
			continue
		}
		switch at := v.Status.Node; {
		case v1.MoveStopsTasks(v):
			return fmt.Sprintf("volume %s goes to node %s", v.Metadata.Name, v.Status.Move.To)
		case v.Status.Step.Turn != 0:
			return fmt.Sprintf("volume %s %s", v.Metadata.Name, v1.StepReason(v))
		case at != "" && at != t.Spec.Node:
			return fmt.Sprintf("volume %s is on node %s", v.Metadata.Name, at)
		case w.lacksLease(t, v):
			return fmt.Sprintf("volume %s has automatic failover now, for which its writer needs a lease", v.Metadata.Name)
		}
	}
	return ""
}

// lacksLease reports whether a task keeps a volume from failing over, and can be replaced on its node now.
func (w *observed) lacksLease(t *v1.Task, v *v1.Volume) bool {
	st := &v.Status.Standby
	return st.MaxLoss != 0 && slices.Contains(st.Writer.Unleased, t.Metadata.Name) && !w.lost(t)
}

// moveToVolume replaces a task whose volume moves. The task stops even if no successor can be created yet.
func (d *planner) moveToVolume(s slot, t *v1.Task, why string) {
	d.event(false, "Moving", "%s is replaced: %s", t.Metadata.Name, why)
	if d.replace(s, asked("%s", why)); d.tasks[s] == t {
		d.drop(t, asked("%s", why))
	}
}

// mountedBy returns the volumes of a service and of its tasks: outdated tasks have to follow their data, too.
func mountedBy(tx *control.Tx, svc *v1.Service, tasks []*v1.Task) (all []*v1.Volume) {
	names := map[string]bool{}
	for _, t := range tasks {
		for name := range t.Spec.Volumes() {
			names[name] = true
		}
	}
	for name := range svc.Spec.Volumes() {
		names[name] = true
	}
	for _, name := range meta.SortedKeys(names) {
		if v, ok := control.Get[v1.Volume](tx, name); ok {
			all = append(all, v)
		}
	}
	return all
}

// servicesMounting returns the services that use a volume, or have a task that does.
func servicesMounting(s *control.Snapshot, key meta.Key) []string {
	names := servicesUsing(s, key)
	v, ok := s.Get(key)
	if !ok {
		return names
	}
	add := func(o meta.Object) {
		t := o.(*v1.Task)
		if _, uses := t.Spec.Volumes()[key.Name]; uses && !slices.Contains(names, t.Spec.Service) {
			names = append(names, t.Spec.Service)
		}
	}
	st := &v.(*v1.Volume).Status
	s.Where(v1.TaskKind.Name, v1.ByNode, st.Node, add)
	if from := st.Standby.Failover.From; from != "" { // tasks do not stop before a failover
		s.Where(v1.TaskKind.Name, v1.ByNode, from, add)
	}
	return names
}

// perSlot is a volume with perSlot or an anonymous one, and which volumes of slots exist; or a remote volume.
type perSlot struct {
	*v1.Volume
	there     map[string]bool
	anonymous bool
}

// checkSlotVolumes checks the volumes of the slots of a service. Another volume of the same name is in the way.
func (s *dependencies) checkSlotVolumes(tx *control.Tx, svc *v1.Service, pattern *v1.Volume) {
	own := perSlot{Volume: pattern, there: map[string]bool{}}
	alone := pattern.Spec.Access == v1.SingleWriter && svc.Spec.Volumes()[pattern.Metadata.Name]
	if pattern.Spec.Remote() && alone {
		s.lease = jobplan.Lease(tx)
	}
	if !pattern.Spec.PerSlot {
		if s.perSlot = append(s.perSlot, own); alone {
			s.exclusive = append(s.exclusive, pattern.Metadata.Name)
		}
		return
	}
	for _, name := range slotVolumes(tx, svc, pattern.Metadata.Name) {
		v, ok := control.Get[v1.Volume](tx, name)
		switch why := meta.CheckName(name); {
		case why != "":
			s.setMissing("volume %s has perSlot, and the name of the one called %s %s; use a shorter name", pattern.Metadata.Name, name, why)
		case !ok:
		case v.Spec.SlotOf != pattern.Metadata.Name:
			s.setMissing("volume %s has perSlot, and volume %s, which already exists, is not one of its per-slot volumes; delete or rename either", pattern.Metadata.Name, name)
		case !v.Metadata.Deleted.IsZero():
			s.setMissing("volume %s is being deleted", name)
		default:
			own.there[name] = true
		}
		if alone {
			s.exclusive = append(s.exclusive, name)
		}
	}
	s.perSlot = append(s.perSlot, own)
}

func slotVolumes(tx *control.Tx, svc *v1.Service, pattern string) (names []string) {
	if svc.Spec.Mode == v1.Global {
		for _, n := range control.List[v1.Node](tx) {
			names = append(names, v1.SlotVolumeName(pattern, 0, n.Metadata.Name))
		}
		return names
	}
	for i := range *svc.Spec.Replicas {
		names = append(names, v1.SlotVolumeName(pattern, i+1, ""))
	}
	return names
}

// ownVolumes returns the missing volumes of a slot.
func (d *planner) ownVolumes(s slot) (made []*v1.Volume) {
	for _, p := range d.perSlot {
		if !p.Spec.PerSlot {
			continue
		}
		name := v1.SlotVolumeName(p.Metadata.Name, s.number, s.node)
		if p.there[name] || slices.ContainsFunc(d.volumes, func(v *v1.Volume) bool { return v.Metadata.Name == name }) {
			continue
		}
		v := meta.New[v1.Volume](name)
		v.Metadata.Owner, v.Spec = meta.OwnerOf(p.Volume), v1.SlotVolumeSpec(p.Volume, name, v1.VolumeSpec{})
		made = append(made, v)
	}
	return made
}

// mount sets the volumes of the slot and the remote directories in a task.
func (w *observed) mount(t *v1.Task, s slot, volumes []perSlot) {
	for m := range t.Spec.AllMounts() {
		m.Share = nil // only Warren sets it
	}
	for _, p := range volumes {
		own, spec := p.Metadata.Name, p.Spec
		if spec.PerSlot {
			own = v1.SlotVolumeName(own, s.number, s.node)
			spec = v1.SlotVolumeSpec(p.Volume, own, v1.VolumeSpec{})
		} else if p.anonymous {
			own = anonymousVolumeName(own, s)
		}
		if own != p.Metadata.Name {
			t.Spec.SlotVolumes = append(t.Spec.SlotVolumes, own)
		}
		for m := range t.Spec.AllMounts() {
			if m.Volume == p.Metadata.Name {
				if m.Volume, m.Share = own, spec.Share(); m.Share != nil && spec.Access == v1.SingleWriter && !m.ReadOnly {
					m.Share.Lease = w.lease
				}
			}
		}
		if key := (v1.Source{Kind: v1.SecretKind.Name, Name: spec.Credentials}); key.Name != "" {
			t.Spec.Sources = append(slices.DeleteFunc(slices.Clone(t.Spec.Sources), func(x v1.Source) bool { return x == key }), key)
		}
	}
}

// volumeUsers returns the services that use a volume, or one with perSlot that it may belong to.
func volumeUsers(s *control.Snapshot, key meta.Key) []string {
	names := servicesMounting(s, key)
	for at, c := range key.Name {
		if c == '-' {
			names = append(names, servicesUsing(s, meta.Key{Kind: key.Kind, Name: key.Name[:at]})...)
		}
	}
	return names
}
