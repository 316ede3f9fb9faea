package bounds

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// Reads adds the kinds that Bounds reads to the inputs of a contract.
func Reads(inputs []control.Input) []control.Input {
	for _, kind := range []string{"Project", "Service", "Job", "CronJob", "Task", "Secret", "Config", "Volume"} {
		if !slices.ContainsFunc(inputs, func(in control.Input) bool { return in.Kind == kind }) {
			inputs = append(inputs, control.Input{Kind: kind, Items: control.NoItems})
		}
	}
	return inputs
}

// Inputs is Reads for a controller that works on a kind of workloads. They run again when their limits change, or when
// there is room for those that wait.
func Inputs(kind *meta.Kind, inputs []control.Input) []control.Input {
	waiting := func(s *control.Snapshot, _ meta.Key) (names []string) {
		s.Each(v1.ProjectKind.Name, func(meta.Object) bool { // without one there is no ceiling
			names = trigger.Indexed(s, kind, v1.ByProject, "")
			return false
		})
		return names
	}
	ofProject := func(s *control.Snapshot, project meta.Key) []string {
		return append(trigger.Indexed(s, kind, v1.ByProject, project.Name), trigger.Indexed(s, kind, v1.ByProject, "")...)
	}
	ifLeft := func(s *control.Snapshot, task meta.Key) []string {
		if t, ok := s.Get(task); ok && counts(t.(*v1.Task)) {
			return nil
		}
		return waiting(s, task)
	}
	return Reads(append(inputs,
		control.Input{Kind: "Project", Dependents: ofProject},
		control.Input{Kind: "Task", Same: control.Same(func(a, b *v1.Task) bool { return counts(a) == counts(b) }), Dependents: ifLeft},
		control.Input{Kind: "Service", Same: control.Same(sameProgress), Dependents: waiting},
		control.Input{Kind: "CronJob", Same: control.Same(sameRuns), Dependents: waiting}))
}

// SameRecord reports whether an update leaves the spec and the record of a workload as they are.
func SameRecord(a, b meta.Object) bool {
	was, is := a.Meta().Annotations, b.Meta().Annotations
	return trigger.SameGeneration(a, b) && was[v1.AnnotationBounds] == is[v1.AnnotationBounds] && was[v1.AnnotationProject] == is[v1.AnnotationProject]
}

// sameProgress is false if the answer of IsFreedByUpdates may change.
func sameProgress(a, b *v1.Service) bool {
	phase := func(s *v1.Service) (phase v1.RolloutPhase) {
		if s.Status.Rollout != nil {
			phase = s.Status.Rollout.Phase
		}
		return phase
	}
	isBound := a.Metadata.Annotations[v1.AnnotationBounds] != ""
	sameStep := a.Status.ObservedGeneration == b.Status.ObservedGeneration && phase(a) == phase(b)
	return !isBound || sameStep && SameRecord(a, b)
}

func sameRuns(a, b *v1.CronJob) bool {
	was, is := &a.Status.Binding, &b.Status.Binding
	return SameRecord(a, b) && was.Node == is.Node && was.Awaited == is.Awaited
}
