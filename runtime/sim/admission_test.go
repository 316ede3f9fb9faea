package sim

import (
	"fmt"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// TestTiedServices: while nodes are lost, cut off and come back and services change, tasks on a named network start, a task that shares a
// network ends up beside its owner, and one that depends on a service with restart is newer than that one's.
func TestTiedServices(t *testing.T) {
	each(t, func(seed uint64) error {
		w := Random(seed)
		named := func(s *v1.Service) { s.Spec.Networks = []string{"shop"} }
		put := func(s *v1.Service) {
			w.mustCommit(store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any})
		}
		apply := func(version int) {
			put(Service("vpn", fmt.Sprintf("hello:%d", version), 1, named))
			put(Service("guest", "hello:1", 1, func(s *v1.Service) { s.Spec.NetworkOf = "vpn" }))
			put(Service("web", "hello:1", 2, func(s *v1.Service) {
				named(s)
				s.Spec.DependsOn = []v1.Dependency{{Service: "vpn", Condition: v1.DependsReady, Restart: true}}
			}))
		}
		for end, i := w.now.Add(time.Minute), 0; w.now.Before(end); i++ {
			if i%3 == 0 && w.managers.quorate() {
				apply(1 + i/3)
			}
			(&writing{w: w}).hurt()
			if err := w.Run(w.upTo(10 * time.Second)); err != nil {
				return err
			}
		}
		w.uncordonAll()
		if err := w.awaitTied(0); err != nil {
			return err
		}
		before := w.check.services["web"].Status.Count
		apply(1000)
		return w.awaitTied(before + 2)
	})
}

// awaitTied waits until all services of TestTiedServices run as they should, and web has had a number of tasks.
func (w *Cluster) awaitTied(count int64) error {
	for end := w.now.Add(10 * time.Minute); ; {
		if err := w.Run(time.Second); err != nil {
			return err
		}
		var wrong error
		for _, name := range []string{"vpn", "guest", "web"} {
			s := w.check.services[name]
			if st := s.Status; st.ObservedGeneration != s.Metadata.Generation || st.Desired == 0 || st.Ready != st.Desired ||
				st.Updated != st.Desired || st.Tasks != st.Desired || name == "web" && st.Count < count {
				wrong = fmt.Errorf("%s does not settle: %+v %+v", name, st, st.Dependencies)
			}
		}
		for _, t := range w.check.tasks {
			if owner := w.check.tasks[t.Spec.NetworkTask]; t.Spec.NetworkOf != "" && (owner == nil || owner.Spec.Node != t.Spec.Node) {
				wrong = fmt.Errorf("%s is not beside %s", t.Metadata.Name, t.Spec.NetworkTask)
			}
		}
		if wrong == nil && w.managers.quorate() || w.now.After(end) {
			return wrong
		}
	}
}
