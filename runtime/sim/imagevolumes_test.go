package sim

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// A service of any manifest but Kubernetes' runs only with a Volume at each VOLUME of its image, and keeps that in updates.
func TestImageVolumesOfServices(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*v1.Service)
		volumes int
	}{
		"native":     {func(*v1.Service) {}, 1},
		"StartFirst": {func(s *v1.Service) { s.Spec.Update = &v1.Update{Order: v1.StartFirst} }, 1},
		"BlueGreen":  {func(s *v1.Service) { withPort(s); s.Spec.Update = &v1.Update{Strategy: v1.BlueGreen} }, 1},
		"emptyDir":   {func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{{Path: "/data", EmptyDir: &v1.EmptyDir{Name: "a"}}} }, 0},
		"Kubernetes": {func(s *v1.Service) { s.Metadata.Annotate(v1.AnnotationKubernetes, "default/Deployment/db") }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := New(Config{Seed: 1, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second})
			for _, n := range w.nodes {
				n.machine.Behavior = func(host.Task) fake.Behavior { return fake.Behavior{ImageVolume: true} }
			}
			nodeOf := map[int]string{}
			for _, image := range []string{"hello:1", "hello:2"} {
				put(t, w, Service("db", image, 2, c.change))
				advance(t, w, 5*time.Minute)
				if len(w.check.tasks) != 2 {
					t.Fatalf("%s: %d tasks, want 2", image, len(w.check.tasks))
				}
				for name, x := range w.check.tasks {
					if !x.Status.Ready || x.Spec.Image != image || len(x.Spec.Volumes()) != c.volumes {
						t.Fatalf("%s runs %s with the volumes %v, and ready is %t", name, x.Spec.Image, x.Spec.Volumes(), x.Status.Ready)
					}
					if was := nodeOf[x.Spec.Slot]; c.volumes > 0 && was != "" && was != x.Spec.Node {
						t.Errorf("%s has left its data on %s", name, was)
					}
					nodeOf[x.Spec.Slot] = x.Spec.Node
				}
			}
		})
	}
}
