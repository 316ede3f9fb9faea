package floating

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

func TestHolderWithoutIngress(t *testing.T) {
	for _, c := range []struct {
		name        string
		ingresses   []string // their constraints on the name of the node
		service     string
		withoutTask string // a node
		want        string
	}{
		{name: "everywhere", ingresses: []string{"!= x"}, want: "Held [b] map[]"},
		{name: "on the holder", ingresses: []string{"== a"}, want: "Held [] map[b:i0]"},
		{name: "on the standby", ingresses: []string{"== b"}, want: "Unhealthy [b] map[a:i0]"},
		{name: "more on the standby", ingresses: []string{"!= x", "== b"}, want: "Unhealthy [b] map[a:i1]"},
		{name: "one on each", ingresses: []string{"== a", "== b"}, want: "Held [b] map[]"},
		{name: "on another network", ingresses: []string{"== far"}, want: "Held [b] map[]"},
		{name: "to its service", ingresses: []string{"== b"}, service: "web", want: "Unhealthy [b] map[a:i0]"},
		{name: "away from its service", ingresses: []string{"== b"}, service: "web", withoutTask: "b",
			want: "Held [b] map[]"},
		{name: "to another service", ingresses: []string{"== b"}, service: "db", want: "Held [b] map[]"},
	} {
		a := meta.New[v1.FloatingAddress]("shop")
		a.Metadata.Generation = 2
		a.Spec = v1.FloatingAddressSpec{Address: "192.0.2.50", Service: c.service}
		far := node("far", v1.NodeReady, v1.FloatingUnable, "", "no link")
		objects := []meta.Object{a, far,
			node("a", v1.NodeReady, v1.FloatingHolding, "", ""), node("b", v1.NodeReady, v1.FloatingStandby, "a", "")}
		for i, constraint := range c.ingresses {
			ingress := meta.New[v1.Ingress](fmt.Sprint("i", i))
			ingress.Spec.Rules = []v1.IngressRule{{Service: "web"}}
			ingress.Spec.Nodes.Constraints = []string{"node.name " + constraint}
			objects = append(objects, ingress)
		}
		for _, name := range []string{"a", "b"} {
			if name != c.withoutTask {
				task := meta.New[v1.Task]("on-" + name)
				task.Spec.Service, task.Spec.Node = c.service, name
				objects = append(objects, task)
			}
		}
		contract := Controller{}.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, objects, 1), &contract, time.Unix(1e9, 0))
		if _, err := (Controller{}).Reconcile(t.Context(), tx, "shop"); err != nil {
			t.Fatal(err)
		}
		ops, err := tx.Ops()
		if err != nil {
			t.Fatal(err)
		}
		st := ops[0].Object.(*v1.FloatingAddress).Status
		if got := fmt.Sprint(st.Conditions.Find(v1.ConditionReady).Reason, " ", st.Standby, st.MissingIngress); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
