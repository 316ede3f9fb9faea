package vip

import (
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// windDown reduces the VIP of a deleted service to what its last tasks need. The collector deletes it.
func windDown(tx *control.Tx, vip *v1.VIP) {
	gone := meta.New[v1.Service](vip.Metadata.Name)
	gone.Metadata.UID = vip.Metadata.Owner.UID
	tasks := attached(tx, gone)
	if len(tasks) == 0 {
		return
	}
	want := v1.VIPSpec{Networks: vip.Spec.Networks, Turn: vip.Spec.Turn}
	if slices.ContainsFunc(tasks, func(t placed) bool { return t.Metadata.Deleted.IsZero() }) {
		want = unpublished(&vip.Spec) // for the clients that are stopping
		isGone := func(b v1.Backend) bool {
			return !slices.ContainsFunc(tasks, func(t placed) bool { return t.backend() == b })
		}
		for _, list := range []*[]v1.Backend{&want.Backends, &want.Unready, &want.Peers} {
			*list = slices.DeleteFunc(*list, isGone)
		}
	}
	if len(want.Networks) > 0 {
		want.Others = others(tasks, want.Backends)
	}
	if !reflect.DeepEqual(want, vip.Spec) {
		want.Turn = int64(tx.Revision())
		control.Modify(tx, vip, func(v *v1.VIP) { v.Spec = want })
	}
}

// unpublished returns a copy without the ports of nodes, which may belong to another service by now.
func unpublished(spec *v1.VIPSpec) v1.VIPSpec {
	out := *meta.CloneOf(spec)
	out.NodePorts = nil
	for i := range out.Ports {
		out.Ports[i].Publish, out.Ports[i].HostPort = "", 0
	}
	return out
}
