package health

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/ties"
)

// PromotionStep is the way of one volume to the node that takes over.
type PromotionStep struct {
	Volume *v1.Volume
	// Operation is Move, which loses nothing, Promote, or "" if the volume has no way there.
	Operation v1.VolumeOperationType
	// Problem is why it cannot move.
	Problem string
	// Torn is why it must not be promoted, as ties.TornCopies says.
	Torn string
	// HasCopy is set if that node has the data as of Copied.
	HasCopy bool
	Copied  time.Time
}

// PlanPromotion decides which volumes go to the standby of x, and how: without a loss if there is such a way.
func PlanPromotion(v Input, x *v1.Volume) (steps []PromotionStep) {
	volumes := ties.Among(ObjectsOf[v1.Volume](&v))
	for _, member := range v.mountedWith(x) {
		step, st := PromotionStep{Volume: member, Problem: DataUnavailable(v, member)}, &member.Status.Standby
		for _, other := range ties.Together(member, volumes) { // its present data would not match the copy of the other
			if step.Problem == "" && DataUnavailable(v, other) != "" {
				step.Problem = "volume " + other.Metadata.Name + " takes it along"
			}
		}
		if st.Node == x.Status.Standby.Node {
			step.Copied, step.HasCopy = st.CopyTime(v.Now)
		}
		if step.Problem == "" {
			step.Operation = v1.OperationMove
		} else if step.HasCopy {
			step.Operation, step.Torn = v1.OperationPromote, ties.TornCopies(member, volumes, ObjectsOf[v1.Node](&v))
		}
		steps = append(steps, step)
	}
	return steps
}

// mountedWith returns a volume and those on its node that services tie to it, directly or through other volumes.
func (v *Input) mountedWith(x *v1.Volume) []*v1.Volume {
	var mounts [][]string
	volumes := ObjectsOf[v1.Volume](v)
	lookUp := ties.Among(volumes)
	for _, one := range volumes { // these also hold for a service that is gone
		var names []string
		for _, other := range ties.Belonging(one, lookUp) {
			names = append(names, other.Metadata.Name)
		}
		mounts = append(mounts, names)
	}
	for _, svc := range ObjectsOf[v1.Service](v) {
		mounts = append(mounts, meta.SortedKeys(svc.Spec.Volumes()))
	}
	for _, t := range ObjectsOf[v1.Task](v) { // only tasks name the volumes of slots
		if t.Spec.Job == "" && t.Metadata.Deleted.IsZero() {
			mounts = append(mounts, meta.SortedKeys(t.Spec.Volumes()))
		}
	}
	group, seen := []*v1.Volume{x}, map[string]bool{x.Metadata.Name: true}
	for i := 0; i < len(group); i++ {
		for _, names := range mounts {
			if !slices.Contains(names, group[i].Metadata.Name) {
				continue
			}
			for _, name := range names {
				if other := Get[v1.Volume](v, name); other != nil && other.Status.Node == x.Status.Node && !seen[name] {
					group, seen[name] = append(group, other), true
				}
			}
		}
	}
	return group
}
