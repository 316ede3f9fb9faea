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

// secondWriter is a new service that writes the storage of one that the files do not contain, and that stays.
type secondWriter struct {
	old, next *v1.Service
	mount     *v1.Mount // of next
	// isRename is set if the new one may replace the old one, and nothing keeps them from writing at once.
	isRename bool
	// inSet is set if the old one belongs to the set that is applied, so that pruning would remove it.
	inSet bool
}

func (w secondWriter) storage() string { return cmp.Or(w.mount.HostPath, "volume "+w.mount.Volume) }

func (c *checker) secondWriters(o Options) (all []secondWriter) {
	for _, step := range c.steps {
		next, ok := step.To.(*v1.Service)
		if !ok || step.Action != Created || !next.Spec.WritesStorage() {
			continue
		}
		for _, x := range c.unplanned(v1.ServiceKind) { // a new task waits for those of a deleted service
			old := x.(*v1.Service)
			if !hasTasks(old) || !hasTasks(next) || sharesData(next) || sharesData(old) {
				continue
			}
			w := secondWriter{old: old, next: next, mount: next.Spec.CommonStorage(&old.Spec.TaskTemplate, true)}
			w.inSet = o.Set != "" && old.Metadata.Labels[SetLabel] == o.Set
			switch {
			case w.mount == nil, w.inSet && o.Keeps != nil && o.Keeps(old.Key()):
			case w.inSet:
				w.isRename = !o.Prune && c.replaces(w, o.Set)
				all = append(all, w)
			case w.sharedData() != nil && runSameProgram(old, next) && !areApart(old, next):
				w.mount, w.isRename = w.sharedData(), o.refusesRenames()
				all = append(all, w)
			case !c.hasSingleWriter(w.mount) && w.sharesMount() && runAlike(old, next): // storage that is made for sharing
				all = append(all, w)
			}
		}
	}
	return all
}

// sharesDataMark is the label or annotation of a service that is meant to write the data of another one.
const sharesDataMark = "io.warren.shares-data"

func sharesData(s *v1.Service) bool {
	return cmp.Or(s.Metadata.Labels[sharesDataMark], s.Metadata.Annotations[sharesDataMark]) == "true"
}

// replaces reports whether the new service of a set may be meant in place of the old one, and could write at the same
// time. A commit or a Compose project has all of its services, so the old one was removed. Other sets may be applied
// file by file, so there a volume for many writers says nothing.
func (c *checker) replaces(w secondWriter, set string) bool {
	hostDataOf := func(s *v1.Service) *v1.TaskTemplate {
		return &v1.TaskTemplate{Mounts: slices.DeleteFunc(mountsOf(s), func(m v1.Mount) bool { return m.HostPath == "" || m.SameOnAllNodes })}
	}
	isRelated := hasSameImage(w.old, w.next) || w.sharesMount()
	switch {
	case hostDataOf(w.next).CommonStorage(hostDataOf(w.old), true) != nil && !areApart(w.old, w.next):
		return isRelated
	case c.hasSingleWriter(w.mount):
		return false
	case strings.HasPrefix(set, v1.GitSetPrefix) || isCompose(w.next):
		return isRelated
	}
	return runAlike(w.old, w.next)
}

func mountsOf(s *v1.Service) (all []v1.Mount) {
	for m := range s.Spec.AllMounts() {
		all = append(all, *m)
	}
	return all
}

// runSameProgram reports whether one service may be the other under a new name, whatever settings have changed with it.
func runSameProgram(a, b *v1.Service) bool {
	return hasSameImage(a, b) && (hasSameCommand(a, b) || nameInSet(a) == nameInSet(b))
}

func hasSameCommand(a, b *v1.Service) bool {
	return slices.Equal(a.Spec.Command, b.Spec.Command) && slices.Equal(a.Spec.Args, b.Spec.Args)
}

// areApart reports whether each of two services is sent to nodes of its own, where a host path has other data.
func areApart(a, b *v1.Service) bool {
	x, y := a.Spec.Placement.Constraints, b.Spec.Placement.Constraints
	return len(x) > 0 && len(y) > 0 && !slices.Equal(x, y)
}

// sharesMount reports whether both services write some storage at the same path. A backup has it elsewhere.
func (w secondWriter) sharesMount() bool {
	for _, a := range w.old.Spec.Mounts {
		old := v1.TaskTemplate{Mounts: []v1.Mount{a}}
		if b := w.next.Spec.CommonStorage(&old, true); b != nil && b.Target() == a.Target() {
			return true
		}
	}
	return false
}

// sharedData returns a mount of the new service at which both keep data in the same host path, or nil.
func (w secondWriter) sharedData() *v1.Mount {
	dataOf := func(m *v1.Mount) []string { return (&v1.TaskTemplate{Mounts: []v1.Mount{*m}}).DataPaths() }
	for a := range w.old.Spec.AllMounts() {
		for b := range w.next.Spec.AllMounts() {
			if data := dataOf(b); len(data) > 0 && slices.Equal(data, dataOf(a)) && a.Target() == b.Target() {
				return b
			}
		}
	}
	return nil
}

func isCompose(s *v1.Service) bool { return s.Metadata.Annotations[v1.AnnotationCompose] != "" }

func hasTasks(s *v1.Service) bool {
	return s.Spec.Replicas == nil || *s.Spec.Replicas > s.Status.Completed
}

func (c *checker) hasSingleWriter(m *v1.Mount) bool {
	v, ok := c.after(v1.VolumeKind, m.Volume).(*v1.Volume)
	return ok && v.Spec.Access == v1.SingleWriter
}

// runAlike reports whether two services run one program in the same way, perhaps in different versions.
func runAlike(a, b *v1.Service) bool {
	samePlace := a.Spec.Placement.Equal(b.Spec.Placement) && slices.Equal(a.Spec.Ports, b.Spec.Ports)
	return samePlace && hasSameImage(a, b) && settingsOf(a) == settingsOf(b)
}

// hasSameImage ignores the version, and a name that follows from that of the service.
func hasSameImage(a, b *v1.Service) bool {
	if imageBase(a) == imageBase(b) {
		return true
	}
	// Two projects build different programs, unless a service has the same name in both.
	return builtAlike(a, b) && (a.Metadata.Labels[SetLabel] == b.Metadata.Labels[SetLabel] || nameInSet(a) == nameInSet(b))
}

func nameInSet(s *v1.Service) string {
	return strings.TrimPrefix(s.Metadata.Name, s.Metadata.Labels[SetLabel])
}

// imageBase returns the name of a service's image without its registry and version.
func imageBase(s *v1.Service) string {
	name, _, _ := strings.Cut(s.Spec.Image, "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	return name
}

// builtAlike reports whether two services run the same command in images that Compose builds, and renames with them.
func builtAlike(a, b *v1.Service) bool {
	isBuilt := func(s *v1.Service) bool {
		return isCompose(s) && strings.ReplaceAll(s.Spec.Image, "_", "-") == s.Metadata.Name
	}
	return hasSameCommand(a, b) && isBuilt(a) && isBuilt(b)
}

// programOf identifies what a service runs, without what follows from its name.
func programOf(s *v1.Service) string { return imageBase(s) + " " + settingsOf(s) }

// settingsOf is like programOf without the image.
func settingsOf(s *v1.Service) string {
	from := meta.CloneOf(s).Spec
	t := v1.TaskTemplate{
		Command: from.Command, Args: from.Args, WorkingDir: from.WorkingDir,
		Env: from.Env, EnvFrom: from.EnvFrom, Mounts: from.Mounts, Devices: from.Devices,
	}
	if isCompose(s) { // its other objects are named after it, or after its project
		t.EnvFrom = nil
		for i := range t.Env {
			t.Env[i].Secret = ""
		}
		t.Mounts = slices.DeleteFunc(t.Mounts, func(m v1.Mount) bool { return m.HostPath == "" })
	}
	return v1.TemplateHash(&v1.Service{Spec: v1.ServiceSpec{TaskTemplate: t}})
}

// refusesRenames reports whether the objects are a user's files, as opposed to an undo or a change of single objects.
func (o Options) refusesRenames() bool { return o.Set != "" || o.Check }

// checkRenames refuses a rename that leaves the old service running. A warning would come too late for its data.
func (p Plan) checkRenames(o Options, before State) error {
	if !o.refusesRenames() {
		return nil
	}
	var all []error
	for _, w := range newChecker(p, before).secondWriters(o) {
		if !w.isRename {
			continue
		}
		next, old := w.next.Metadata.Name, w.old.Metadata.Name
		if !w.inSet {
			all = append(all, fmt.Errorf("service %s writes %s and runs the program of service %[3]s, which is not in these files, so %[4]w; "+
				"if it or its project was renamed, first run: warrenctl delete service/%[3]s, or prune it from its source; "+
				`to run both, give one the label %[5]s: "true"`, next, w.storage(), old, ErrRenamed, sharesDataMark))
			continue
		}
		remedy := "add --prune, or first run: warrenctl delete service/" + old
		if source, ok := strings.CutPrefix(o.Set, v1.GitSetPrefix); ok { // it would restore a deleted service
			remedy = "set prune: true in gitsource/" + source
		}
		all = append(all, fmt.Errorf("service %s writes %s in place of service %s, which is not pruned, so %w; %s; "+
			"to run both, keep both in the files", next, w.storage(), old, ErrRenamed, remedy))
	}
	return errors.Join(all...)
}

// forgottenWriters finds the second writers that may be meant.
func (c *checker) forgottenWriters(o Options) {
	for _, w := range c.secondWriters(o) {
		if w.isRename { // see checkRenames
			continue
		}
		effect := "both run, on the same data or on different nodes"
		if c.hasSingleWriter(w.mount) {
			effect = "the new one waits until that one is gone"
		}
		remedy := "warrenctl delete service/" + w.old.Metadata.Name
		if homes := w.old.Status.Nodes; w.mount.HostPath != "" && len(homes) > 0 {
			remedy += fmt.Sprintf(" service/%s, and apply it with a constraint for where its data is, like node.name == %s",
				w.next.Metadata.Name, homes[0])
		}
		c.add(SecondWriter, w.next.Key(), "service %s writes %s, as does service %s, which is not in these files and stays; "+
			"%s; if it was renamed: %s", w.next.Metadata.Name, w.storage(), w.old.Metadata.Name, effect, remedy)
	}
}
