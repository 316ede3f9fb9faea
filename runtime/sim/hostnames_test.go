package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/store"
)

// A moved broker finds its data under the same host name, whatever becomes of its Service and its Volume.
func TestHostnameStaysWithData(t *testing.T) {
	for name, hostname := range map[string]string{"named after its node": "{{.Node.Hostname}}", "named after its first task": ""} {
		t.Run(name, func(t *testing.T) {
			w := New(Config{Seed: 1, Nodes: 2, Lag: 200 * time.Millisecond, StepTime: time.Second})
			w.Configure(func(c *v1.ClusterSpec) { c.Allow = []v1.Permission{v1.AllowHostNetwork} })
			create := func(service string, v *v1.Volume) {
				t.Helper()
				if _, err := w.store.Get(t.Context(), v.Key()); err != nil {
					must(t, w.User(store.CreateOp(v)))
				}
				put(t, w, Service(service, "hello:1", 1, func(s *v1.Service) {
					s.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: v.Metadata.Name}}
					s.Spec.HostNetwork, s.Spec.Hostname = true, hostname
				}))
			}
			remove := func(service, volume string) {
				t.Helper()
				deleteObject(t, w, "Service", service)
				run(t, w, time.Minute)
				deleteObject(t, w, "Volume", volume)
				run(t, w, time.Minute)
			}
			present := func() (hostname string, on int) {
				t.Helper()
				run(t, w, 2*time.Minute)
				task, on := onlyProcess(t, w)
				return w.nodes[on].machine.Hostname(task), on
			}
			create("mq", meta.New[v1.Volume]("data"))
			want, first := present()
			check := func(after string) {
				t.Helper()
				if got, on := present(); got != want || on == first {
					t.Fatalf("after %s, the broker is %q on node %d; it was %q on node %d", after, got, on, want, first)
				}
			}
			move := meta.New[v1.VolumeOperation]("move")
			move.Spec = v1.VolumeOperationSpec{Volume: "data", Type: v1.OperationMove, Node: w.nodes[1-first].name}
			must(t, w.User(store.CreateOp(move)))
			w.setNodeSpec(first, v1.NodeSpec{Unschedulable: true})
			check("the move")

			deleteObject(t, w, "Service", "mq")
			create("broker", meta.New[v1.Volume]("data"))
			check("a rename")

			remove("broker", "data")
			create("queue", meta.New[v1.Volume]("data"))
			check("a prune")

			remove("queue", "data")
			home := w.nodes[1-first]
			kept := w.check.nodes[home.name].Status.Kept[0]
			adopter := meta.New[v1.Volume]("other")
			adopter.Spec.Node, adopter.Spec.Adopt = home.name, kept.ID
			create("mq", adopter)
			check("an adoption")

			remove("mq", "other")
			create("fresh", meta.New[v1.Volume]("empty"))
			if got, _ := present(); got == want {
				t.Fatalf("a broker without that data is %q, too", got)
			}
			home.machine.Keep("restore.empty-1", 1)
			op := meta.New[v1.VolumeOperation]("restore")
			op.Spec = v1.VolumeOperationSpec{Volume: "empty", Type: v1.OperationRestore, Node: home.name, Data: "restore.empty-1"}
			op.Metadata.Annotate(provenance.Incoming, kept.Records)
			must(t, w.User(store.CreateOp(op)))
			check("a restore")
			task, _ := onlyProcess(t, w)
			deleteObject(t, w, "Task", task)
			check("the next task")
		})
	}
}
