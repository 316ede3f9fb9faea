package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ErrRenamed means that a service would run under its old and its new name, and write the same storage under both.
var ErrRenamed = errors.New("both would run")

// secondWriter is a new service that writes the storage of one that its set no longer contains, but that stays.
type secondWriter struct {
	old, next *v1.Service
	mount     *v1.Mount // of next
	// isRename is set if nothing but the name tells the two apart, and nothing keeps them from writing at once.
	isRename bool
}

func (w secondWriter) storage() string { return cmp.Or(w.mount.HostPath, "volume "+w.mount.Volume) }

func (c *checker) secondWriters(o Options) (all []secondWriter) {
	for _, step := range c.steps {
		next, ok := step.To.(*v1.Service)
		if !ok || step.Action != Created || o.Set == "" || !next.Spec.WritesStorage() {
			continue
		}
		for _, x := range c.before(v1.ServiceKind) {
			old := x.(*v1.Service)
			if _, planned := c.byKey[old.Key()]; planned || old.Metadata.Labels[SetLabel] != o.Set {
				continue
			}
			if m := next.Spec.CommonStorage(&old.Spec.TaskTemplate, true); m != nil {
				isMeantToStay := o.Keeps != nil && o.Keeps(old.Key())
				isRename := !isMeantToStay && hasTasks(old) && hasTasks(next) && runAlike(old, next) && !c.hasSingleWriter(m)
				all = append(all, secondWriter{old, next, m, isRename})
			}
		}
	}
	return all
}

func hasTasks(s *v1.Service) bool {
	return s.Spec.Replicas == nil || *s.Spec.Replicas > s.Status.Completed
}

func (c *checker) hasSingleWriter(m *v1.Mount) bool {
	v, ok := c.after(v1.VolumeKind, m.Volume).(*v1.Volume)
	return ok && v.Spec.Access == v1.SingleWriter
}

// runAlike reports whether two services run one program in the same way, perhaps in different versions. A set may be
// applied file by file, so services that differ may share a directory on purpose.
func runAlike(a, b *v1.Service) bool {
	samePlace := a.Spec.Placement.Equal(b.Spec.Placement) && slices.Equal(a.Spec.Ports, b.Spec.Ports)
	return samePlace && programOf(a) == programOf(b)
}

// programOf identifies what a service runs, without what follows from its name.
func programOf(s *v1.Service) string {
	from := meta.CloneOf(s).Spec
	image, _, _ := strings.Cut(from.Image, "@")
	image, _, _ = strings.Cut(path.Base(image), ":")
	t := v1.TaskTemplate{
		Image: image, Command: from.Command, Args: from.Args, WorkingDir: from.WorkingDir,
		Env: from.Env, EnvFrom: from.EnvFrom, Mounts: from.Mounts, Devices: from.Devices,
	}
	if s.Metadata.Annotations[v1.AnnotationCompose] != "" { // its Secrets and Configs are named after it
		t.EnvFrom = nil
		for i := range t.Env {
			t.Env[i].Secret = ""
		}
		t.Mounts = slices.DeleteFunc(t.Mounts, func(m v1.Mount) bool { return m.Volume+m.HostPath == "" })
	}
	return v1.TemplateHash(&v1.Service{Spec: v1.ServiceSpec{TaskTemplate: t}})
}

// checkRenames refuses a rename that leaves the old service running. A warning would come too late for its data.
func checkRenames(plan Plan, o Options, before State) error {
	var all []error
	for _, w := range newChecker(plan, before).secondWriters(o) {
		if w.isRename {
			all = append(all, fmt.Errorf("service %s is service %s under a new name, and writes %s, too: %w; "+
				"prune in the same change, or first: warrenctl delete service/%[2]s; to run both, keep both in the files",
				w.next.Metadata.Name, w.old.Metadata.Name, w.storage(), ErrRenamed))
		}
	}
	return errors.Join(all...)
}

// forgottenWriters finds the second writers that may be meant.
func (c *checker) forgottenWriters(o Options) {
	for _, w := range c.secondWriters(o) {
		if w.isRename && !o.Prune { // see checkRenames
			continue
		}
		remedy := "warrenctl delete service/" + w.old.Metadata.Name
		if homes := w.old.Status.Nodes; w.mount.HostPath != "" && len(homes) > 0 {
			remedy += fmt.Sprintf(" service/%s, and apply it with a constraint for where its data is, like node.name == %s",
				w.next.Metadata.Name, homes[0])
		}
		c.add(SecondWriter, w.next.Key(), "service %s writes %s, as does service %s, which the files no longer contain; "+
			"unless the same change prunes that one, both run, on the same data or on different nodes; "+
			"if it was renamed: %s", w.next.Metadata.Name, w.storage(), w.old.Metadata.Name, remedy)
	}
}
