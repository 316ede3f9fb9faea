package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// TestStopOrder deletes services on three nodes. Each serves until its clients are gone, and then nothing is left.
func TestStopOrder(t *testing.T) {
	for seed := range uint64(5) {
		w := New(Config{Seed: seed, Nodes: 3, Lag: 200 * time.Millisecond, StepTime: time.Second, LostAnswers: 20})
		chain := []string{"db", "api", "till"}
		var deletions []store.Op
		for i, name := range chain {
			w.mustCommit(store.CreateOp(Service(name, "hello:1", 2, func(s *v1.Service) {
				s.Spec.Networks = []string{"shop"}
				if i > 0 {
					s.Spec.DependsOn = []v1.Dependency{{Service: chain[i-1]}}
				}
			})))
			key := meta.Key{Kind: v1.ServiceKind.Name, Name: name}
			deletions = append(deletions, store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
		}
		if err := w.Run(time.Minute); err != nil || len(w.check.tasks) != 6 {
			t.Fatalf("seed %d: %d tasks, %v", seed, len(w.check.tasks), err)
		}
		if err := w.User(deletions...); err != nil {
			t.Fatal(err)
		}
		// No timeout ends this early, so each step has to be triggered by the one before.
		for end := w.now.Add(14 * time.Second); len(w.check.tasks)+len(w.check.vips) > 0; {
			if err := w.Run(20 * time.Millisecond); err != nil || w.now.After(end) {
				t.Fatalf("seed %d: %d tasks and %d VIPs are left, %v", seed, len(w.check.tasks), len(w.check.vips), err)
			}
			for name, client := range w.check.tasks {
				if w.check.vips[client.Spec.Service] == nil {
					t.Fatalf("seed %d: %s has lost its network", seed, name)
				}
				for _, needed := range v1.ServicesNeededBy(client) {
					if vip := w.check.vips[needed]; vip == nil || len(vip.Spec.Backends) != 2 {
						t.Fatalf("seed %d: %s has lost %s", seed, name, needed)
					}
				}
			}
		}
	}
}

// Only the node of a poller can keep its successor waiting, so that goes there although the other one is emptier.
func TestComposeSuccessorStaysOnNode(t *testing.T) {
	w := New(Config{Nodes: 2})
	nodes := map[string]bool{}
	for _, image := range []string{"hello:1", "hello:2", "hello:3"} {
		s := Service("poller", image, 1, func(s *v1.Service) {
			s.Spec.Ports = nil
			s.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
		})
		w.mustCommit(store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any})
		if err := w.Run(time.Minute); err != nil {
			t.Fatal(err)
		}
		for name, task := range w.check.tasks {
			nodes[task.Spec.Node] = true
			follows := task.Metadata.Annotations[v1.AnnotationFollowsUnlessListening] == task.Spec.Node
			if task.Spec.Image != image || follows == (image == "hello:1") {
				t.Errorf("%s has %s and %v", name, task.Spec.Image, task.Metadata.Annotations)
			}
		}
	}
	if len(nodes) != 1 {
		t.Errorf("it has run on %v", nodes)
	}
}
