package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/store"
)

// Abandoned is data that no service would mount any more, while an empty volume or uploaded files take its place.
// That happens when a volume is renamed, or what its name is derived from: a Compose project, a mounted directory, or a
// namespace.
type Abandoned struct {
	// Service has the data at Path so far, in Volume or else in HostPath.
	Service, Path, Volume, HostPath string
	// Successor would have Empty there. That is "" if it is a volume of the image, which gets its name later.
	Successor, Empty string
	// Below is the part of Path that lies within Empty, if that is mounted further up.
	Below string
	// InUpload is set if Service has uploaded files at Path so far, which it may have changed. With IsSpread it has not,
	// but Empty would hold tasks of several nodes on one.
	InUpload, IsSpread bool
	// Within is the directory of Volume that Empty would cover.
	Within string
	// Files is the Secret or Config that Successor would have at Path instead.
	Files meta.Key
	// PerSlot is set if the data is in the volumes of slots, and OfImage if it is in one that the image declares.
	PerSlot, OfImage bool
	// Node has the data. For a volume it is "" if there is no other node, or with PerSlot.
	Node string
	// isWritten is set if Service mounts Volume for writing.
	isWritten bool
}

// String says what would happen, and how to keep the data.
func (a Abandoned) String() string {
	if a.Files.Name != "" {
		return fmt.Sprintf("service %s gets %s at %s, and leaves the data in volume %s behind; to keep the data, keep the mount, "+
			"or add the data to the files: warrenctl volume export %[4]s", a.Successor, refName(a.Files), a.Path, a.Volume)
	}
	switch {
	case a.IsSpread:
		return fmt.Sprintf("service %s can write the directory at %s, so all that mount it would share the volume %s on one node; "+
			"if they only read, write :ro in all services", a.Successor, a.Path, a.Empty)
	case a.InUpload:
		return fmt.Sprintf("service %s gets the new volume %s at %s, which lacks what tasks have changed in its uploaded files; "+
			`to keep the changes, see "Moving changes to a volume" in warrenctl help storage`, a.Successor, a.Empty, a.Path)
	case a.Within != "":
		return fmt.Sprintf("service %s gets the new volume %s at %s, which hides what tasks have written there in volume %s; to keep that, "+
			"copy it: warrenctl volume export %[4]s | sudo tar -xp --numeric-owner -C EMPTY && sudo warrenctl volume import %[2]s EMPTY/%[5]s",
			a.Successor, a.Empty, a.Path, a.Volume, a.Within)
	}
	gets := fmt.Sprintf("service %s gets %s at %s", a.Successor, strings.TrimSpace("an empty volume "+a.Empty), a.Path)
	if a.HostPath != "" {
		return fmt.Sprintf("%s, and leaves the data in %s behind; to keep the data, stop the service, and run on node %s: "+
			"sudo warrenctl volume import %s %[2]s --node %[3]s", gets, a.HostPath, a.Node, a.Empty)
	}
	text := fmt.Sprintf("%s, and leaves the data in volume %s behind; to keep the data, ", gets, a.Volume)
	keepName := "keep the earlier name (of the volume, name: in a Compose file, a mounted directory, a namespace)"
	if a.Empty == "" {
		return text + keepName
	}
	if !a.OfImage {
		text += keepName + ", or "
	}
	if a.PerSlot {
		return text + "stop the service and copy each slot: " + copyCommand(a.Volume+"-SLOT", a.Empty+"-SLOT", a.Below)
	}
	text += "stop the service and copy it: " + copyCommand(a.Volume, a.Empty, a.Below)
	if a.Node != "" {
		text += " --node " + a.Node
	}
	return text
}

// copyCommand returns the command that copies a volume into a directory of another one, which may be "".
func copyCommand(from, to, below string) string {
	if below == "" {
		return fmt.Sprintf("warrenctl volume export %s | warrenctl volume import %s -", from, to)
	}
	return fmt.Sprintf("mkdir -p %[1]s && warrenctl volume export %s | sudo tar -xp --numeric-owner -C %[1]s && "+
		"sudo warrenctl volume import %[3]s %[3]s", path.Join(to, below), from, to)
}

// place tells the data from any other.
func (a Abandoned) place() string { return cmp.Or(a.Volume, a.HostPath) }

// FindAbandoned returns the data that a source would abandon by applying objects. A service follows the one with its
// name, and those of the set with its image that the objects do not contain.
func FindAbandoned(ctx context.Context, in store.Store, objects []meta.Object, o Options) ([]Abandoned, error) {
	there, err := listStorage(ctx, in)
	if err != nil {
		return nil, err
	}
	return findAbandoned(there, objects, o, false), nil
}

// listStorage returns the state that storageOf reads. Unlike StateOf it fails, since a refusal depends on it.
func listStorage(ctx context.Context, in store.Store) (State, error) {
	listed := map[*meta.Kind][]meta.Object{}
	for _, kind := range []*meta.Kind{v1.ServiceKind, v1.VolumeKind, v1.NodeKind, v1.TaskKind} {
		all, err := ListKinds(ctx, in, kind.Name)
		if err != nil && !errors.Is(err, store.ErrForbidden) {
			return nil, err
		}
		listed[kind] = all
	}
	return func(kind *meta.Kind) []meta.Object { return listed[kind] }, nil
}

// findAbandoned is FindAbandoned for a known state.
//
// With byHand, a new service also follows a deleted one of its name, as after compose down; for a source, that deletion
// is the way to start without the data. A new Compose service then also follows its like in any set.
func findAbandoned(before State, objects []meta.Object, o Options, byHand bool) []Abandoned {
	var services []*v1.Service
	wanted, mounted := map[meta.Key]meta.Object{}, map[string]bool{}
	for _, x := range objects {
		wanted[x.Key()] = x
		if s, ok := x.(*v1.Service); ok {
			for m := range s.Spec.AllMounts() {
				mounted[cmp.Or(m.Volume, path.Clean(m.HostPath))] = true
			}
			services = append(services, s)
		}
	}
	if len(services) == 0 {
		return nil
	}
	there := storageOf(before)
	left := map[string][]*v1.Service{}  // by image
	alike := map[string][]*v1.Service{} // by program
	for _, name := range meta.SortedKeys(there.services) {
		s := there.services[name]
		if set := s.Metadata.Labels[SetLabel]; wanted[s.Key()] == nil && set != "" && (set == o.Set || o.Inherits != nil && o.Inherits(set)) {
			left[repositoryOf(s)] = append(left[repositoryOf(s)], s)
		} else if byHand && wanted[s.Key()] == nil && isCompose(s) {
			program := programOf(s)
			alike[program] = append(alike[program], s)
		}
	}
	var all []Abandoned
	for _, s := range services {
		var data []Abandoned
		earlier := left[repositoryOf(s)]
		if same := there.services[s.Metadata.Name]; same != nil {
			earlier = []*v1.Service{same}
		} else if byHand {
			data = there.dataOfDeleted(s, o.Set, wanted)
			if len(alike) > 0 && isCompose(s) {
				earlier = slices.Concat(earlier, alike[programOf(s)])
			}
		}
		for _, was := range earlier {
			data = append(data, there.dataOf(was)...)
		}
		for _, a := range data {
			if a.Successor = s.Metadata.Name; !mounted[a.place()] && there.beginsEmpty(&a, s, wanted) {
				all, mounted[a.place()] = append(all, a), true // once is enough
			}
		}
		all = slices.Concat(all, there.replacedUploads(s, wanted, byHand), there.coveredDirectories(s, wanted))
	}
	return all
}

// repositoryOf returns the image of a service without its version, which may change in the same revision.
func repositoryOf(s *v1.Service) string {
	name, _, _ := strings.Cut(s.Spec.Image, "@")
	if colon := strings.LastIndexByte(name, ':'); colon > strings.LastIndexByte(name, '/') {
		return name[:colon]
	}
	return name
}

// storage is where a cluster has data.
type storage struct {
	services map[string]*v1.Service
	// known are the names of volumes that exist, or have left data on a node. filled are the volumes with data, also that of their slots.
	known, filled map[string]bool
	perSlot       map[string]bool
	mounted       map[string]bool
	inSet         map[string]bool
	changed       map[string]bool         // the services that may have changed their uploaded files
	spare         map[string]*v1.Volume   // those of a set that have never had data
	writtenBy     map[string][]*v1.Volume // by the last service
	ofImage       map[string][]*v1.Volume // by service
	nodes         []string
	nodeOf        map[string]string             // by volume
	withOrigin    map[composename.Origin]string // the names of volumes
	runsOn        map[string][]string           // by service
}

func storageOf(before State) *storage {
	s := &storage{services: map[string]*v1.Service{}, known: map[string]bool{}, filled: map[string]bool{}, perSlot: map[string]bool{},
		ofImage: map[string][]*v1.Volume{}, nodeOf: map[string]string{}, mounted: map[string]bool{}, writtenBy: map[string][]*v1.Volume{},
		spare: map[string]*v1.Volume{}, inSet: map[string]bool{}, changed: map[string]bool{}, runsOn: map[string][]string{},
		withOrigin: map[composename.Origin]string{}}
	all := slices.Concat(before(v1.ServiceKind), before(v1.VolumeKind), before(v1.NodeKind), before(v1.TaskKind))
	for _, o := range all {
		switch name, present := o.Meta().Name, o.Meta().Deleted.IsZero(); o := o.(type) {
		case *v1.Service:
			if present {
				s.services[name] = o
				for volume := range o.Spec.Volumes() {
					s.mounted[volume] = true
				}
			}
		case *v1.Volume:
			s.nodeOf[name], s.withOrigin[composename.OriginOf(o)] = o.Status.Node, name
			if s.known[name], s.perSlot[name] = true, o.Spec.PerSlot; present && o.Status.Made {
				s.filled[name], s.filled[o.Spec.SlotOf] = true, true
				if all := provenance.ParseWriters(o.Metadata.Annotations[provenance.WrittenBy]); len(all) > 0 {
					last := all[len(all)-1].Service
					s.writtenBy[last] = append(s.writtenBy[last], o)
				}
			}
			if present && o.Metadata.Labels[SetLabel] != "" {
				s.spare[name], s.inSet[name] = o, true
			}
			if of := o.Metadata.Annotations[v1.AnnotationImageVolumeOf]; of != "" {
				s.ofImage[of] = append(s.ofImage[of], o)
			}
		case *v1.Task:
			s.changed[o.Spec.Service] = s.changed[o.Spec.Service] || o.Status.ChangedFiles
			if present && o.Spec.Node != "" {
				s.runsOn[o.Spec.Service] = append(s.runsOn[o.Spec.Service], o.Spec.Node)
			}
		case *v1.Node:
			s.nodes = append(s.nodes, name)
			for _, home := range o.Status.Homes {
				service, _, _ := strings.Cut(home, "/")
				s.changed[service] = true
			}
			for _, data := range o.Status.Kept {
				if volume, _ := v1.ParseDataID(data.ID); data.Form == "" {
					s.known[volume] = true
					delete(s.spare, volume)
				}
			}
		}
	}
	maps.DeleteFunc(s.spare, func(name string, _ *v1.Volume) bool { return s.filled[name] || s.mounted[name] })
	return s
}

// dataOf returns the volumes and host paths with data that a service has.
func (s *storage) dataOf(of *v1.Service) (all []Abandoned) {
	name, home := of.Metadata.Name, cmp.Or(of.Status.Nodes...)
	for m := range of.Spec.AllMounts() {
		switch dir := path.Clean(m.HostPath); {
		case m.Volume != "" && s.filled[m.Volume]:
			all = append(all, Abandoned{Service: name, Path: m.Target(), Volume: m.Volume, PerSlot: s.perSlot[m.Volume], isWritten: !m.ReadOnly})
		case home != "" && slices.Contains(of.Spec.DataPaths(), dir):
			all = append(all, Abandoned{Service: name, Path: m.Target(), HostPath: dir, Node: home})
		}
	}
	inUse := of.Spec.Unmounted(of.Status.ImageVolumes)
	isHidden := func(a Abandoned) bool { return !slices.Contains(inUse, a.Path) }
	return append(all, slices.DeleteFunc(s.imageDataOf(name), isHidden)...)
}

// imageDataOf returns the volumes with data that the images of a service have declared.
func (s *storage) imageDataOf(service string) (all []Abandoned) {
	for _, v := range s.ofImage[service] {
		if name := v.Metadata.Name; s.filled[name] {
			dir := v.Metadata.Annotations[v1.AnnotationImageVolumePath]
			all = append(all, Abandoned{Service: service, Path: dir, Volume: name, OfImage: true})
		}
	}
	return all
}

// dataOfDeleted returns what a deleted service with the name of next has written: the volumes of its images, and those of
// a set that nothing uses any more. Only an anonymous one records its path, so the others count at each new volume.
func (s *storage) dataOfDeleted(next *v1.Service, set string, wanted map[meta.Key]meta.Object) []Abandoned {
	name := next.Metadata.Name
	all := s.imageDataOf(name)
	anonymous := strings.Fields(next.Metadata.Annotations[v1.AnnotationAnonymousVolumes]) // no volume is renamed to one of these
	for _, v := range s.writtenBy[name] {
		isOfSet := set != "" && v.Metadata.Labels[SetLabel] == set
		if !isOfSet || wanted[v.Key()] != nil || s.mounted[v.Metadata.Name] {
			continue
		}
		if at := composename.OriginOf(v).AnonymousPath(); at != "" {
			all = append(all, Abandoned{Service: name, Path: at, Volume: v.Metadata.Name})
			continue
		}
		for m := range next.Spec.AllMounts() {
			if !m.ReadOnly && s.isNew(m.Volume, wanted) && !slices.Contains(anonymous, m.Volume) {
				all = append(all, Abandoned{Service: name, Path: m.Target(), Volume: v.Metadata.Name})
			}
		}
	}
	return all
}

// beginsEmpty reports whether a service gets an empty volume or other files at a.Path, and completes a.
func (s *storage) beginsEmpty(a *Abandoned, next *v1.Service, wanted map[meta.Key]meta.Object) bool {
	covering := mountsAt(next, a.Path)
	for _, m := range covering {
		if files, ok := m.Source(); ok && a.isHiddenBy(m) {
			a.Files = files
			return true
		}
		if !s.isNew(m.Volume, wanted) {
			continue
		}
		a.Empty, a.Below = m.Volume, strings.TrimPrefix(a.Path, m.Target())
		if len(s.nodes) > 1 && a.Volume != "" {
			a.Node = s.nodeOf[a.Volume]
		}
		return a.HostPath == "" || a.Below == "" // a volume does not take the place of a file or a socket within it
	}
	return a.OfImage && len(covering) == 0 && a.Service != a.Successor && len(s.ofImage[a.Successor]) == 0
}

// isHiddenBy reports whether a service would have a mount just where it has written the data.
func (a Abandoned) isHiddenBy(m *v1.Mount) bool {
	return a.isWritten && a.Service == a.Successor && m.Target() == a.Path
}

// mountsAt returns the mounts of a service's containers at a directory, or else the innermost one above it.
func mountsAt(s *v1.Service, dir string) (all []*v1.Mount) {
	for m := range s.Spec.AllMounts() {
		if m.Target() == dir {
			all = append(all, m)
		}
	}
	if above := mountAbove(s, dir); len(all) == 0 && above != nil {
		return []*v1.Mount{above}
	}
	return all
}

// isNew reports whether a volume is without data, and comes from files. One that somebody has created or imported is meant.
func (s *storage) isNew(name string, wanted map[meta.Key]meta.Object) bool {
	v, ok := wanted[meta.Key{Kind: v1.VolumeKind.Name, Name: name}].(*v1.Volume)
	if !ok || s.has(v) {
		v = s.spare[name]
	}
	return v != nil && !v.Spec.Remote() && v.Spec.Adopt == ""
}

// has reports whether the cluster has a volume, or data that it would get.
func (s *storage) has(v *v1.Volume) bool {
	name := v.Metadata.Name
	onNode := func(node string) bool { return s.known[v1.SlotVolumeName(name, 0, node)] }
	return s.known[name] || v.Spec.PerSlot && (s.known[v1.SlotVolumeName(name, 1, "")] || slices.ContainsFunc(s.nodes, onNode))
}
