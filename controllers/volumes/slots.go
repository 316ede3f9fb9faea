package volumes

import (
	"context"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file keeps each per-slot volume in sync with its template, the volume that has perSlot set. The reconciler creates the
// per-slot volumes, together with their tasks.

// Slots works on one volume with perSlot at a time.
type Slots struct{}

// Contract implements control.Controller.
func (Slots) Contract() control.Contract {
	return control.Contract{
		Name: "slots", Kind: "Volume", Runs: control.OnLeader,
		Reads:  []control.Input{control.On(patterns), {Kind: "Node", Items: control.NoItems}, {Kind: "Service", Items: control.NoItems}},
		Writes: []string{"Volume.spec", "Volume.metadata.owner"},
	}
}

func patterns(old, new *v1.Volume) []string {
	specChanged := new != nil && (old == nil || old.Metadata.Generation != new.Metadata.Generation)
	if !specChanged {
		return nil
	}
	switch {
	case new.Spec.PerSlot:
		return []string{new.Metadata.Name}
	case new.Spec.SlotOf != "":
		return []string{new.Spec.SlotOf}
	}
	return nil
}

// Reconcile implements control.Controller.
func (Slots) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	pattern, ok := control.Get[v1.Volume](tx, name)
	if !ok || !pattern.Spec.PerSlot {
		return control.Result{}, nil
	}
	for _, v := range control.List[v1.Volume](tx) {
		want, owner := v1.SlotVolumeSpec(pattern, v.Metadata.Name, v.Spec), meta.OwnerOf(pattern)
		if v.Spec.SlotOf != name && !restoredSlot(tx, v, pattern) || !v.Metadata.Deleted.IsZero() || v.Metadata.Owner == owner && reflect.DeepEqual(v.Spec, want) {
			continue
		}
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			return tx.Result(), nil
		}
		control.Modify(tx, v, func(v *v1.Volume) { v.Spec, v.Metadata.Owner = want, owner })
	}
	return control.Result{}, nil
}

// restoredSlot reports whether a volume was restored for a slot before the pattern existed, and has not been put to another use.
func restoredSlot(tx *control.Tx, v, pattern *v1.Volume) bool {
	name := v.Metadata.Name
	isNode := func(node string) bool { _, ok := control.Get[v1.Node](tx, node); return ok }
	return v.Metadata.Annotations[v1.AnnotationRestored] != "" && v.Spec.SlotOf == "" && !v.Spec.PerSlot && !pattern.Spec.Remote() &&
		v1.IsSlotName(name, pattern.Metadata.Name, isNode) &&
		!slices.ContainsFunc(control.List[v1.Service](tx), func(s *v1.Service) bool { _, uses := s.Spec.Volumes()[name]; return uses })
}
