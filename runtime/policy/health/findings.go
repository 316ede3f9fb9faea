package health

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
)

// Finding is an object that is not Healthy.
type Finding struct {
	Key    meta.Key
	Health Health
	// Aspects are those that are not Healthy, the worst first.
	Aspects []Assessment
}

// Findings returns the objects that are not Healthy, the worst first.
func Findings(v Input) (all []Finding) {
	if v.kioskFailed() { // the node's readiness check repeats that
		v.Problems = slices.DeleteFunc(slices.Clone(v.Problems), func(p string) bool { return p == v.kioskProblem })
	}
	for _, o := range Subjects(v) {
		if aspects := Aspects(v, o); len(aspects) > 0 {
			all = append(all, Finding{o.Key(), aspects[0].Health, aspects})
		}
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return int(b.Health - a.Health) })
	return all
}

// Subjects returns the objects whose health is reported on its own, causes before their effects.
func Subjects(v Input) (all []meta.Object) {
	for _, kind := range Kinds() {
		if kinds.Of(kind.Name).Health == kinds.Represented {
			continue
		}
		v.Snapshot.Each(kind.Name, func(o meta.Object) bool {
			if !isRepresented(o) {
				all = append(all, o)
			}
			return true
		})
	}
	if Get[v1.Set](&v, v1.KioskSet) == nil && v.kioskFailed() { // a directory that was never read has no set
		all = append(all, meta.New[v1.Set](v1.KioskSet))
	}
	return all
}

func (v *Input) kioskFailed() bool {
	return v1.StateOfKiosk(Get[v1.Set](v, v1.KioskSet), ObjectsOf[v1.Node](v)...).Failed
}

// isRepresented reports whether another object stands for o: a source for its set, or a CronJob for its jobs.
func isRepresented(o meta.Object) bool {
	switch o := o.(type) {
	case *v1.Set:
		return HasSource(o)
	case *v1.Job:
		return o.Metadata.Labels[v1.CronJobLabel] != ""
	}
	return false
}

// HasSource reports whether a set belongs to a GitSource or a Bundle.
func HasSource(set *v1.Set) bool {
	return set.Metadata.Owner.Kind == v1.GitSourceKind.Name || set.Metadata.Owner.Kind == v1.BundleKind.Name
}
