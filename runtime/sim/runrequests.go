package sim

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// usesRunRequests reports whether the services of this seed are from Compose, and are stopped and started in place.
func (w scenario) usesRunRequests() bool { return w.Seed%4 == 1 }

// compose makes a service one of a Compose file. Like the API, it keeps the request of the stored one.
func (w scenario) compose(s *v1.Service) {
	s.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeSwarm)
	if w.chance(500) {
		s.Metadata.Annotate(v1.AnnotationRunsOnce, "true")
	}
	if old, err := w.store.Get(context.Background(), s.Key()); err == nil {
		s.Metadata.Annotate(v1.AnnotationRunRequest, old.Meta().Annotations[v1.AnnotationRunRequest])
	}
}

func (w scenario) randomRunRequest() {
	actions := []v1.RunAction{v1.RunStop, v1.RunStart, v1.RunStart, v1.RunRestart}
	var grace *meta.Duration
	if w.chance(300) {
		grace = new(meta.Duration(w.upTo(2 * time.Second)))
	}
	w.RequestRun(actions[w.rng.IntN(len(actions))], grace, fmt.Sprintf("s%d", w.rng.IntN(3)))
}

// RequestRun stops, starts or restarts those of some services that exist, in one commit. grace may be nil.
func (w *Cluster) RequestRun(action v1.RunAction, grace *meta.Duration, services ...string) {
	var ops []store.Op
	for _, name := range services {
		if o, err := w.store.Get(context.Background(), meta.Key{Kind: v1.ServiceKind.Name, Name: name}); err == nil {
			s := meta.CloneOf(o.(*v1.Service))
			v1.RequestRun(s, action, grace)
			ops = append(ops, store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any})
		}
	}
	if len(ops) == 0 {
		return
	}
	if err := w.User(ops...); err != nil {
		w.fail("user: %v", err)
	}
}

// requested allows a task one more start if its service has asked for that.
func (c *checker) requested(old, t *v1.Task) {
	if t.Spec.RunRequest.Attempt <= old.Spec.RunRequest.Attempt {
		return
	}
	if t.Spec.RunRequest.Number == old.Spec.RunRequest.Number || t.Spec.RunRequest.Action == v1.RunStop {
		c.w.fail("%s: is started again, and nobody has asked for that", t.Key())
	}
	who := fake.Incarnation(t.Metadata.Name, t.Metadata.UID)
	delete(c.ended, who)
	c.w.byName[t.Spec.Node].excused[who]++
}

// checkRequest checks that the last request of a service has been carried out.
func checkRequest(s *v1.Service, n *census) error {
	if v1.HasOpenRunRequest(s) {
		return fmt.Errorf("%s: its request %q is still open", s.Key(), s.Metadata.Annotations[v1.AnnotationRunRequest])
	}
	runsOn, staysStopped := v1.IsStopped(s) && n.ended < n.all, !v1.IsStopped(s) && n.stopped > 0
	if runsOn || staysStopped {
		return fmt.Errorf("%s: after its request %q it has %+v", s.Key(), s.Metadata.Annotations[v1.AnnotationRunRequest], *n)
	}
	return nil
}
