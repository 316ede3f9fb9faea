package manifest

import (
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// data finds what a step does to data, or to its protection, that the files do not show.
func (c *checker) data(step Step) {
	switch to := step.To.(type) {
	case *v1.Volume:
		if from, ok := step.From.(*v1.Volume); ok {
			c.removedStandby(from, to)
		}
		if to.Spec.Standby.Every > 0 {
			c.plainStorage(to)
		}
	case *v1.Service:
		from, existed := step.From.(*v1.Service)
		if len(to.Spec.Volumes()) == 0 {
			return
		}
		for _, o := range c.before(v1.VolumeKind) {
			old := o.(*v1.Volume)
			if old.Metadata.Annotations[v1.AnnotationImageVolumeOf] == step.Key.Name && old.Status.Made {
				c.coveredVolume(from, to, old)
			}
		}
		if hasSeveralTasks(to) && !hasSeveralTasks(from) {
			c.singleWriter(to)
		}
		if !existed || ReplacesTasks(from, to) {
			c.dataOnDownNode(to)
		}
	}
}

// abandonedVolumes finds the services that get an empty volume in place of their data.
func (c *checker) abandonedVolumes(o Options) {
	for _, a := range findAbandoned(c.before, c.planned(), o, true) {
		switch key := (meta.Key{Kind: v1.ServiceKind.Name, Name: a.Successor}); {
		case a.Service != a.Successor:
			c.add(DataAbandoned, key, "if it is to replace service %s, which stays: %s", a.Service, a)
		case !a.OfImage: // see coveredVolume
			c.add(DataAbandoned, key, "%s", a)
		}
	}
}

func (c *checker) removedStandby(from, to *v1.Volume) {
	if from.Spec.Standby.Every > 0 && to.Spec.Standby.Every == 0 {
		c.add(ScheduleRemoved, to.Key(), "volume %s loses its standby, which keeps its last copy, since the files have no "+
			"spec.standby; for further copies, add it (in a Compose file, under x-warren): warrenctl help standby", to.Metadata.Name)
	}
}

// coveredVolume finds a new volume at or above the path of old, a volume of the service's image. from may be nil.
func (c *checker) coveredVolume(from, to *v1.Service, old *v1.Volume) {
	dir, name := old.Metadata.Annotations[v1.AnnotationImageVolumePath], old.Metadata.Name
	m := mountAbove(to, dir)
	switch {
	case m == nil || m.Volume == "" || m.Volume == name:
		return
	case from != nil && mountAbove(from, dir) != nil:
		return
	case from == nil && c.byKey[meta.Key{Kind: v1.VolumeKind.Name, Name: m.Volume}].Action != Created:
		return // a service that is applied again after it was deleted has had that volume before
	}
	how := copyCommand(name, m.Volume, strings.TrimPrefix(dir, m.Target()))
	c.add(DataCovered, to.Key(), "service %s stored %s in volume %s, and now gets volume %s there, "+
		"and the data is not copied automatically; to copy it over: %s", to.Metadata.Name, dir, name, m.Volume, how)
}

// mountAbove returns the innermost mount of a service at or above a directory, or nil.
func mountAbove(s *v1.Service, dir string) (found *v1.Mount) {
	for i := range s.Spec.Mounts {
		m := &s.Spec.Mounts[i]
		if strings.HasPrefix(dir+"/", m.Target()+"/") && (found == nil || len(m.Target()) > len(found.Target())) {
			found = m
		}
	}
	return found
}

// unusedSeeds finds new files that will not arrive, since their volume has data.
func (c *checker) unusedSeeds() {
	seeded := map[string]bool{}
	for _, step := range c.steps {
		if t := v1.LiveTemplateOf(step.To); t != nil {
			for m := range t.AllMounts() {
				if seed := c.byKey[meta.Key{Kind: v1.SecretKind.Name, Name: m.Seed.Secret}]; seed.writes() && !m.Seed.Follow {
					seeded[m.Volume] = true
				}
			}
		}
	}
	for _, name := range meta.SortedKeys(seeded) {
		hasData := slices.ContainsFunc(c.before(v1.VolumeKind), func(o meta.Object) bool {
			v := o.(*v1.Volume)
			return v.Status.Made && (v.Metadata.Name == name || v.Spec.SlotOf == name)
		})
		if hasData {
			c.add(SeedUnused, meta.Key{Kind: v1.VolumeKind.Name, Name: name},
				"volume %s already has data, so the new files are not copied into it; "+
					"warrenctl cp adds files, and warrenctl volume reset %[1]s starts over with the new files", name)
		}
	}
}

func hasSeveralTasks(s *v1.Service) bool {
	return s != nil && s.Spec.Replicas != nil && *s.Spec.Replicas > 1
}

// singleWriter finds the SingleWriter volumes that all tasks of a service would write.
func (c *checker) singleWriter(svc *v1.Service) {
	anonymous, writes := strings.Fields(svc.Metadata.Annotations[v1.AnnotationAnonymousVolumes]), svc.Spec.Volumes()
	for _, name := range meta.SortedKeys(writes) {
		v, ok := c.after(v1.VolumeKind, name).(*v1.Volume)
		shared := ok && !v.Spec.PerSlot && !slices.Contains(anonymous, name)
		if shared && writes[name] && v.Spec.Access == v1.SingleWriter {
			c.add(SingleWriter, svc.Key(), "only one task of service/%s can run, since volume %s has access SingleWriter; "+
				"see warrenctl help storage", svc.Metadata.Name, name)
		}
	}
}

// dataOnDownNode finds the volumes that keep new tasks of a service from starting.
func (c *checker) dataOnDownNode(svc *v1.Service) {
	for _, name := range meta.SortedKeys(svc.Spec.Volumes()) {
		v, ok := c.after(v1.VolumeKind, name).(*v1.Volume)
		if !ok || v.Status.Node == "" || v.Spec.Remote() {
			continue
		}
		if n, ok := c.after(v1.NodeKind, v.Status.Node).(*v1.Node); ok && n.Status.State == v1.NodeDown {
			alternative := ""
			if _, hasCopy := v.Status.Standby.CopyTime(time.Time{}); hasCopy {
				alternative = ", or when the standby has taken over: warrenctl volume promote " + name
			}
			c.add(DataOnDownNode, svc.Key(), "volume %s of service/%s is on node %s, which is Down; "+
				"the new task starts when that node is back%s", name, svc.Metadata.Name, v.Status.Node, alternative)
		}
	}
}
