package membership

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// asRecovered returns the objects with what may no longer be true taken out: that nodes are ready, that tasks may write alone on a server,
// and that jobs have work left.
func asRecovered(all []meta.Object, now time.Time) []meta.Object {
	var out []meta.Object
	for _, o := range all {
		switch x := o.(type) {
		case *v1.Node:
			if x.Status.State == v1.NodeReady {
				x = meta.CloneOf(x)
				x.Status.State = v1.NodeSuspect
				x.Status.Conditions = x.Status.Conditions.With(meta.Condition{Type: v1.ConditionReady, Status: meta.Unknown,
					Reason: v1.ReasonRecovered, Message: "no heartbeat since the cluster was recovered"}, now.UTC())
				o = x
			}
		case *v1.Job:
			if !x.Status.Finished() {
				x = meta.CloneOf(x)
				x.Status.Held, o = true, x
				x.Metadata.Annotate(v1.AnnotationJobResume, "")
			}
		case *v1.CronJob: // its runs since the backup must not start again
			x = meta.CloneOf(x)
			x.Status.Recovered = now.UTC()
			o = x
		case *v1.Task:
			if x.Spec.Job != "" && x.Spec.Node != "" && !x.Status.Phase.Terminal() && x.Status.StartedAt.IsZero() {
				x = meta.CloneOf(x)
				x.Status.StartedAt, o = now.UTC(), x // it may have run since, so its node must not start it if it has no container for it
			}
			if v1.MayWrite(x) {
				x = meta.CloneOf(x)
				x.Metadata.Finalizers = slices.DeleteFunc(x.Metadata.Finalizers, func(f string) bool { return f == v1.WriterFinalizer })
				if o = x; len(x.Metadata.Finalizers) == 0 && !x.Metadata.Deleted.IsZero() {
					continue // nothing else held it
				}
			}
		}
		out = append(out, o)
	}
	return out
}

func isJobOfASet(o meta.Object) bool {
	return o.Key().Kind == v1.JobKind.Name && o.Meta().Labels[v1.SetLabel] != ""
}
