package manifest

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// ErrPruneTooMuch means that pruning would remove so much of a set that it is probably a mistake: another directory, another set, or
// an incomplete checkout. Nothing was changed.
var ErrPruneTooMuch = errors.New("would remove more than half of the set")

// ErrEmptyFile means that pruning would remove something while a file is empty, as after a power cut or an interrupted copy: the
// missing objects may have been in there. Nothing was changed.
var ErrEmptyFile = errors.New("empty, as after an interrupted copy")

// ErrSkipped means that pruning would remove something while files are passed over: the missing objects may have been in there, before a
// bad merge or a failed download. Nothing was changed.
var ErrSkipped = errors.New("would prune although files are skipped")

// AnnotationProject names the Compose project in a directory that a Volume belongs to. As with docker compose, pruning keeps such a volume
// even when the project is gone.
const AnnotationProject = "warren.io/compose-project"

// PruneRefused reports whether pruning was refused, so that somebody has to decide.
func PruneRefused(err error) bool {
	return slices.ContainsFunc([]error{ErrPruneTooMuch, ErrPruneBreaks, ErrEmptyFile, ErrSkipped},
		func(refusal error) bool { return errors.Is(err, refusal) })
}

// Guard is how much pruning may remove before it fails with ErrPruneTooMuch.
type Guard int

// The values of Guard.
const (
	// GuardHalf refuses to remove more than half of the set.
	GuardHalf Guard = iota
	// GuardShrink is like GuardHalf, but accepts it if the set does not become smaller: then objects were renamed.
	GuardShrink
	// GuardNone refuses nothing.
	GuardNone
)

// prune returns the steps that remove objects of the set that it does not contain any more.
func prune(all []meta.Object, wanted map[meta.Key]bool, o Options) ([]Step, error) {
	var steps []Step
	members := 0
	keeps := func(x meta.Object) bool {
		return !wanted[x.Key()] && (o.Keeps != nil && o.Keeps(x.Key()) || x.Meta().Annotations[AnnotationProject] != "")
	}
	var needed []meta.Key // by what stays although the files lack it
	for _, x := range all {
		switch x := x.(type) {
		case *v1.Volume:
			if keeps(x) {
				needed = append(needed, x.Spec.References()...)
			}
			if keeps(x) || wanted[x.Key()] && slices.Contains(o.Projects, o.Set) { // a Compose file leaves it its backups
				needed = append(needed, meta.Key{Kind: v1.SecretKind.Name, Name: x.Spec.Backup.Passphrase.Secret})
			}
		case *v1.Service:
			if keeps(x) && slices.Contains(o.Projects, o.Set) { // its profile is not active
				sources, _ := x.Spec.Sources()
				needed = append(needed, sources...)
			}
		}
	}
	for _, x := range all {
		if x.Meta().Labels[SetLabel] != o.Set || !x.Meta().Deleted.IsZero() || x.Key() == o.Note.Key || x.Key().Kind == v1.TaskKind.Name {
			continue
		}
		if keeps(x) || !wanted[x.Key()] && slices.Contains(needed, x.Key()) {
			continue
		}
		if !wanted[x.Key()] && x.Meta().Owner.Kind == v1.CustomResourceKind.Name {
			continue // its controller has copied the labels of its owner, with which it goes
		}
		members += weightOf(x.Key())
		if !wanted[x.Key()] && !o.deletes(x) {
			free := x.Clone()
			setLabel(free, "")
			steps = append(steps, Step{Key: x.Key(), Action: Configured, From: x, To: free, op: store.UpdateOp(free)})
		} else if !wanted[x.Key()] {
			steps = append(steps, Step{Key: x.Key(), Action: Deleted, From: x, op: store.DeleteOp(x)})
		}
	}
	steps = keepDefinitions(steps, all, wanted)
	sort.Slice(steps, func(i, j int) bool { return meta.KeyLess(steps[i].Key, steps[j].Key) })
	gone, size := 0, 0
	for key := range wanted {
		size += weightOf(key)
	}
	for _, s := range steps {
		if s.Action == Deleted {
			gone += weightOf(s.Key)
		}
	}
	tooMuch := 2*gone > members
	if tooMuch && (o.Guard == GuardHalf || o.Guard == GuardShrink && size < members) {
		steps = slices.DeleteFunc(steps, func(s Step) bool { return weightOf(s.Key) == 0 })
		return nil, fmt.Errorf("prune set %q: %w: %d of %d: %s", o.Set, ErrPruneTooMuch, len(steps), members, names(steps))
	}
	if len(steps) > 0 && len(o.EmptyFiles) > 0 {
		return nil, fmt.Errorf("%w: %s; would remove %s: restore the file, or delete it as well", ErrEmptyFile, strings.Join(o.EmptyFiles, ", "), names(steps))
	}
	if len(steps) > 0 && len(o.Skipped) > 0 {
		return nil, fmt.Errorf("%w: %s; would remove %s: if they are not manifests, name them in .warrenignore", ErrSkipped,
			Enumerate(o.Skipped), names(steps))
	}
	return steps, nil
}

// weightOf returns how much an object counts for a Guard. The Secret with the private values of a workload is a part of that.
func weightOf(key meta.Key) int {
	if v1.HoldsPrivateValues(key) && !strings.HasSuffix(key.Name, ".config") {
		return 0
	}
	return 1
}

// deletes reports whether pruning deletes an object. Otherwise the object leaves the set, and stays as it is.
func (o Options) deletes(x meta.Object) bool {
	kind, _ := v1.Kinds.ByName(x.Key().Kind)
	switch {
	case !kind.UserWrites && !kind.UserDeletes, kind.CheckDelete != nil && kind.CheckDelete(x) != "":
		return false // admission would refuse that, and with it every later revision of the set
	case kind == v1.NodeKind && o.KeepData:
		return false // its file has only labelled it, and nobody is there to tell whether it is down for good
	}
	return o.Prunes == nil || o.Prunes(x)
}

// keepData sets retain to Keep in the volumes that the plan deletes, and in those that go with an object that it deletes, like the
// volumes of slots. It changes in the same commit, so that a plan that is refused changes nothing.
func (p *Plan) keepData(all []meta.Object) {
	steps, deleted := map[meta.Key]*Step{}, map[meta.Key]bool{}
	for i, s := range p.Steps {
		steps[s.Key], deleted[s.Key] = &p.Steps[i], s.Action == Deleted
	}
	for _, o := range all {
		v, ok := o.(*v1.Volume)
		if !ok || !v.Metadata.Deleted.IsZero() {
			continue
		}
		owner := meta.Key{Kind: v.Metadata.Owner.Kind, Name: v.Metadata.Owner.Name}
		if !deleted[v.Key()] && !deleted[owner] && !deleted[meta.Key{Kind: v.Kind, Name: v.Spec.SlotOf}] {
			continue
		}
		kept := meta.CloneOf(v)
		kept.Spec.Retain = v1.RetainKeep
		switch s := steps[v.Key()]; {
		case s != nil && s.Action == Configured:
			s.To.(*v1.Volume).Spec.Retain = v1.RetainKeep
		case !deleted[v.Key()]: // even if it says Keep: it may be about to get the retain of its owner
			p.kept = append(p.kept, store.UpdateOp(kept))
		case v.Spec.Retain != v1.RetainKeep:
			s.op.Final = kept
		}
	}
}

// shownNames is the number of objects that an error names.
const shownNames = 5

func names(steps []Step) string {
	out := make([]string, len(steps))
	for i, s := range steps {
		out[i] = s.Key.String()
	}
	return Enumerate(out)
}

// Enumerate returns the first few of some names, and how many more there are.
func Enumerate(names []string) string {
	text := strings.Join(names[:min(len(names), shownNames)], ", ")
	if more := len(names) - shownNames; more > 0 {
		text += fmt.Sprintf(", and %d more", more)
	}
	return text
}
