package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// ErrRenamed means that a service would run under its old and its new name, and write the same storage under both.
var ErrRenamed = errors.New("both would run")

// secondWriter is a new service that writes the storage of one that the files do not contain, and that stays.
type secondWriter struct {
	old, next *v1.Service
	mount     *v1.Mount // of next
	// isRename is set if the new one evidently replaces the old one, and nothing keeps them from writing at once.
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
		for _, x := range c.before(v1.ServiceKind) {
			old := x.(*v1.Service)
			if _, planned := c.byKey[old.Key()]; planned || !hasTasks(old) || !hasTasks(next) {
				continue
			}
			w := secondWriter{old: old, next: next, mount: next.Spec.CommonStorage(&old.Spec.TaskTemplate, true)}
			w.inSet = o.Set != "" && old.Metadata.Labels[SetLabel] == o.Set
			switch {
			case w.mount == nil, w.inSet && o.Keeps != nil && o.Keeps(old.Key()):
			case w.inSet:
				w.isRename = !o.Prune && !c.hasSingleWriter(w.mount) && w.replaces(o.Set)
				all = append(all, w)
			case !old.Metadata.Deleted.IsZero(): // the new task waits for its tasks
			case w.sharedData() != nil && (runAlike(old, next) || areNamesakes(old, next)):
				// A second project on the same data has other settings or ports. A renamed one has not.
				w.mount, w.isRename = w.sharedData(), o.refusesRenames() && runAlike(old, next) && c.hasSameRole(old, next)
				all = append(all, w)
			case !c.hasSingleWriter(w.mount) && w.sharesMount() && runAlike(old, next): // storage that is made for sharing
				all = append(all, w)
			}
		}
	}
	return all
}

// replaces reports whether the new service of a set is meant in place of the old one. A commit or a Compose project has
// all of its services, so the old one was removed. Other sets may be applied file by file, so those have to be alike.
func (w secondWriter) replaces(set string) bool {
	if strings.HasPrefix(set, v1.GitSetPrefix) || isCompose(w.next) {
		return hasSameImage(w.old, w.next) && w.sharesMount()
	}
	return runAlike(w.old, w.next)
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

// areNamesakes reports whether two services have the same name in their sets, and the same image and placement.
func areNamesakes(a, b *v1.Service) bool {
	return nameInSet(a) == nameInSet(b) && hasSameImage(a, b) && a.Spec.Placement.Equal(b.Spec.Placement)
}

// hasSameRole compares what runAlike leaves out for Compose. Two projects may each back up their own volume to one
// directory, or differ only in a file.
func (c *checker) hasSameRole(a, b *v1.Service) bool {
	sameContent := func(x, y v1.Mount) bool {
		configOfX, okX := c.after(v1.ConfigKind, x.Config).(*v1.Config)
		configOfY, okY := c.after(v1.ConfigKind, y.Config).(*v1.Config)
		sameConfig := !okX || !okY || reflect.DeepEqual(configOfX.Spec, configOfY.Spec)
		readsOtherVolume := x.ReadOnly && x.Volume != y.Volume
		return x.Target() == y.Target() && sameConfig && !readsOtherVolume
	}
	return !isCompose(b) || nameInSet(a) == nameInSet(b) && slices.EqualFunc(a.Spec.Mounts, b.Spec.Mounts, sameContent)
}

// twins are services of two projects that differ only in a secret.
type twins struct{ old, next meta.Key }

// differInSecret reports whether two services are known to get different secrets.
func (c *checker) differInSecret(ctx context.Context, in store.Store, w secondWriter) bool {
	return !slices.EqualFunc(w.old.Spec.SourceUses(), w.next.Spec.SourceUses(), func(a, b v1.SourceUse) bool {
		return a.From == b.From || a.From.Kind != v1.SecretKind.Name || c.mayBeSameSecret(ctx, in, a.From, b.From)
	})
}

// mayBeSameSecret asks whether the values of a new Secret would change an old one, since the digests of two Secrets
// cannot be compared.
func (c *checker) mayBeSameSecret(ctx context.Context, in store.Store, old, next meta.Key) bool {
	had, exists := c.after(v1.SecretKind, old.Name).(*v1.Secret)
	given, isInFiles := c.byKey[next].op.Object.(*v1.Secret)
	if !exists || !isInFiles { // an external one keeps its name when a project is renamed
		return isInFiles
	}
	probe := meta.New[v1.Secret](old.Name)
	probe.Spec = given.Clone().(*v1.Secret).Spec
	result, err := store.Preview(ctx, in, probe)
	return err != nil || slices.Equal(result.(*v1.Secret).Spec.Keys, had.Spec.Keys)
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
	sameCommand := slices.Equal(a.Spec.Command, b.Spec.Command) && slices.Equal(a.Spec.Args, b.Spec.Args)
	return sameCommand && isBuilt(a) && isBuilt(b)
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
func (p *Plan) checkRenames(ctx context.Context, in store.Store, o Options, before State) error {
	if !o.refusesRenames() {
		return nil
	}
	var all []error
	c := newChecker(*p, before)
	for _, w := range c.secondWriters(o) {
		if !w.isRename {
			continue
		}
		if !w.inSet && c.differInSecret(ctx, in, w) {
			p.twins = append(p.twins, twins{w.old.Key(), w.next.Key()})
			continue
		}
		if !w.inSet {
			all = append(all, fmt.Errorf("service %s writes %s and is just like service %[3]s, which is not in these files, so %[4]w; "+
				"if it or its project was renamed, first run: warrenctl delete service/%[3]s, or prune it from its source; "+
				"to run both, make them differ, as in an environment variable",
				w.next.Metadata.Name, w.storage(), w.old.Metadata.Name, ErrRenamed))
			continue
		}
		remedy := "add --prune, or first run: warrenctl delete service/" + w.old.Metadata.Name
		if source, ok := strings.CutPrefix(o.Set, v1.GitSetPrefix); ok { // it would restore a deleted service
			remedy = "set prune: true in gitsource/" + source
		}
		all = append(all, fmt.Errorf("service %s writes %s in place of service %s, which is not pruned, so %w; %s; "+
			"to run both, keep both in the files", w.next.Metadata.Name, w.storage(), w.old.Metadata.Name, ErrRenamed, remedy))
	}
	return errors.Join(all...)
}

// forgottenWriters finds the second writers that may be meant.
func (c *checker) forgottenWriters(o Options) {
	for _, w := range c.secondWriters(o) {
		if w.isRename && !slices.Contains(c.twins, twins{w.old.Key(), w.next.Key()}) { // see checkRenames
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
