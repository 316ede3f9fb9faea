package store_test

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestLANAddressDoesNotFloat(t *testing.T) {
	onLAN := func(name, address string) store.Op {
		s := service(name, "hello:1")
		s.Spec.LAN = []v1.LANInterface{{Address: address + "/24"}}
		return put(s)
	}
	floating := func(name, address string) store.Op {
		a := meta.New[v1.FloatingAddress](name)
		a.Spec.Address = address
		return put(a)
	}
	in, mem := door()
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.Allow = []v1.Permission{v1.AllowHostNetwork}
	commit(t, mem, store.CreateOp(cluster))
	commit(t, in, onLAN("camera", "192.0.2.5"), floating("shop", "192.0.2.6"))
	for name, ops := range map[string][]store.Op{
		"new address":              {floating("x", "192.0.2.5")},
		"changed address":          {floating("shop", "192.0.2.5")},
		"address of the same name": {floating("camera", "192.0.2.5")},
		"new service":              {onLAN("x", "192.0.2.6")},
		"changed service":          {onLAN("camera", "192.0.2.6")},
		"service of the same name": {onLAN("shop", "192.0.2.6")},
		"both at once":             {onLAN("x", "192.0.2.7"), floating("y", "192.0.2.7")},
	} {
		if _, err := in.Commit(t.Context(), ops...); err == nil || !strings.Contains(err.Error(), "is taken by") {
			t.Errorf("%s: got %v, want that the address is taken", name, err)
		}
	}
	commit(t, in, onLAN("camera", "192.0.2.6"), floating("shop", "192.0.2.5"))
	commit(t, in, onLAN("renamed", "192.0.2.6"))
}
