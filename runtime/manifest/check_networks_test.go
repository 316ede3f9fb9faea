package manifest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestChangeNetworks(t *testing.T) {
	const before = "10.80.0.0/16 10.81.0.0/16"
	for _, c := range []struct {
		spec   string
		stored bool
		want   string // the networks afterwards, or a part of the error
	}{
		{spec: `"heartbeat": "2s"`, want: before},
		{spec: `"taskNetwork": "10.0.0.0/16"`, want: "10.0.0.0/16 10.81.0.0/16"},
		{spec: `"taskNetwork": "10.1.0.0/16"`, want: "10.1.0.0/16 10.81.0.0/16"},
		{spec: `"taskNetwork": "10.0.0.0/16"`, stored: true, want: before},
		{spec: `"serviceNetwork": "10.9.0.0/16"`, stored: true, want: "10.80.0.0/16 10.9.0.0/16"},
		{spec: `"taskNetwork": "10.81.0.0/16"`, want: "overlaps with the network of the tasks"},
		{spec: `"taskNetwork": "10.9.0.0/23"`, want: "subnets for 1 of the 2 nodes"},
		{spec: `"serviceNetwork": "10.9.0.0/24"`, want: "room for 254 of the 255 virtual IPs"},
		{spec: `"taskNetwork": "192.168.0.0/16"`, want: "contains 192.168.1.5, the address of node b"},
	} {
		cluster, node := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Node]("b")
		cluster.Spec.TaskNetwork, cluster.Spec.ServiceNetwork, _ = strings.Cut(before, " ")
		node.Status.Endpoints = []string{"192.168.1.5:7072"}
		objects := []meta.Object{cluster, meta.New[v1.Node]("a"), node}
		for i := range 255 {
			vip := meta.New[v1.VIP](fmt.Sprint("s", i))
			vip.Spec.Address = fmt.Sprint("10.81.1.", i)
			objects = append(objects, vip)
		}
		st := store.Admit(memstore.New(objects...), v1.Kinds, time.Now)
		o, problems := v1.Kinds.DecodeStrict([]byte(
			`{"apiVersion": "warren.io/v1", "kind": "Cluster", "metadata": {"name": "warren"}, "spec": {` + c.spec + `}}`))
		if err := problems.Err(); err != nil {
			t.Fatal(err)
		}
		plan, err := Apply(t.Context(), st, []meta.Object{o}, Options{Check: true, Stored: c.stored})
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v, want %s", c.spec, err, c.want)
			}
			continue
		}
		if o, err = st.Get(t.Context(), o.Key()); err != nil {
			t.Fatal(err)
		}
		spec := o.(*v1.Cluster).Spec
		got := spec.TaskNetwork + " " + spec.ServiceNetwork
		if warned := len(plan.Findings) > 0; got != c.want || warned != (got != before) {
			t.Errorf("%s: networks %s with findings %v, want %s", c.spec, got, plan.Findings, c.want)
		}
	}
}
