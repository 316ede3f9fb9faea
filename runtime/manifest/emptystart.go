package manifest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// ErrStartsEmpty means that an empty volume or uploaded files would take the place of data that exists. A volume that
// somebody has created beforehand is meant, so no flag is needed to go on.
var ErrStartsEmpty = errors.New("a service would start without its data")

// AnnotationUnreadable on a Volume in a manifest names the directory that it stands for, and that could not be read.
// Such a volume has to exist already. The annotation is not stored.
const AnnotationUnreadable = "manifests.warren.io/unreadable"

// AnnotationPersistentVolume is like AnnotationUnreadable for the PersistentVolume of Kubernetes that a claim names.
const AnnotationPersistentVolume = "kubernetes.warren.io/volume-name"

// checkEmptyStarts refuses a plan that gives a service an empty volume in place of its data. Such a service runs well, so
// nothing else would notice, and what it writes from then on cannot be merged with the earlier data.
func (p Plan) checkEmptyStarts(ctx context.Context, in store.Store, objects []meta.Object, o Options) error {
	if o.MayStartEmpty || !slices.ContainsFunc(p.Steps, o.mayChangeStorage) {
		return nil
	}
	before, err := listStorage(ctx, in)
	if err != nil {
		return fmt.Errorf("look for data: %w", err)
	}
	c, there := newChecker(p, before), storageOf(before)
	wrong := there.missingImports(objects)
	for _, a := range findAbandoned(before, c.planned(), o, true) {
		if !c.isSucceeded(a, there.services[a.Service], o) {
			continue
		}
		how := "warrenctl delete service/" + a.Service
		if v, ok := c.after(v1.VolumeKind, a.Empty).(*v1.Volume); ok {
			how = createCommand(v)
		}
		if there.spare[a.Empty] != nil {
			how = fmt.Sprintf("warrenctl delete volume/%s --wait && %s", a.Empty, how)
		}
		wrong = append(wrong, fmt.Errorf("%s\nor, to start without the data: %s", a, how))
	}
	if len(wrong) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrStartsEmpty, errors.Join(wrong...))
}

func (o Options) mayChangeStorage(s Step) bool {
	from, existed := s.From.(*v1.Service)
	to, isService := s.To.(*v1.Service)
	if existed && isService {
		return !reflect.DeepEqual(mountsOf(from), mountsOf(to))
	}
	mayBeRenamed := isService && o.Set != "" // the volumes of its image are named after it
	return s.Action == Created && (mayBeRenamed || s.Key.Kind == v1.VolumeKind.Name)
}

// CheckImports refuses the volumes among some objects that stand for data elsewhere, and that the cluster lacks.
func CheckImports(ctx context.Context, in store.Store, objects []meta.Object) error {
	if len(new(storage).missingImports(objects)) == 0 { // not even an empty cluster would lack one
		return nil
	}
	before, err := listStorage(ctx, in)
	if err != nil {
		return fmt.Errorf("look for data: %w", err)
	}
	return errors.Join(storageOf(before).missingImports(objects)...)
}

func (s *storage) missingImports(objects []meta.Object) (wrong []error) {
	for _, x := range objects {
		v, ok := x.(*v1.Volume)
		if !ok || s.has(v) {
			continue
		}
		if dir := v.Metadata.Annotations[AnnotationUnreadable]; dir != "" {
			wrong = append(wrong, fmt.Errorf("volume %[1]s stands for the directory %[2]s, which cannot be read; to keep the data, stop "+
				"what writes it, and copy it: sudo warrenctl volume import %[1]s %[2]s\nor, to start without the data: %[3]s",
				v.Metadata.Name, dir, createCommand(v)))
		}
		if name := v.Metadata.Annotations[AnnotationPersistentVolume]; name != "" {
			wrong = append(wrong, fmt.Errorf("volume %[1]s stands for the PersistentVolume %[2]s; to keep its data, copy it: "+
				"sudo warrenctl volume import %[1]s DIRECTORY\nor, to start without the data, remove volumeName from the claim",
				v.Metadata.Name, name))
		}
	}
	return wrong
}

// isSucceeded reports whether the service that has the data gives way to the one that would start empty. Otherwise the
// new one may be meant to run beside it, as a second project from one file does. A Compose file has all services of its
// project, whereas other sets may be applied file by file.
func (c *checker) isSucceeded(a Abandoned, was *v1.Service, o Options) bool {
	if a.Service == a.Successor || c.byKey[was.Key()].Action == Deleted {
		return true
	}
	isKept := o.Keeps != nil && o.Keeps(was.Key())
	return isCompose(was) && was.Metadata.Labels[SetLabel] == o.Set && !isKept
}

func createCommand(v *v1.Volume) string {
	command := "warrenctl create volume " + v.Metadata.Name
	if v.Spec.PerSlot {
		command += " --per-slot"
	}
	return command
}
