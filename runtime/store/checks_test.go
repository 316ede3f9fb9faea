package store_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// A service gets power over nodes only where the cluster allows it, be it in the same commit; what is there may still be scaled when that is
// taken back.
func TestPermissions(t *testing.T) {
	in, mem := door()
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID = "x"
	cluster.SetDefaults()
	commit(t, mem, put(cluster))
	allow := func(all ...v1.Permission) store.Op {
		c := meta.New[v1.Cluster](v1.ClusterName)
		c.Spec.Allow = all
		return put(c)
	}
	s := service("web", "hello:1")
	s.Spec.Privileged = true
	s.Spec.HostNetwork = true
	refused := func(want string, ops ...store.Op) {
		t.Helper()
		_, err := in.Commit(t.Context(), ops...)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	refused("spec.privileged: grants control over nodes, which this cluster does not allow; an administrator can: "+
		"warrenctl cluster set allow=Privileged", put(s))
	refused("spec.hostNetwork: ", allow(v1.AllowPrivileged), put(s))
	commit(t, in, put(s), allow(v1.AllowHostNetwork, v1.AllowPrivileged))
	commit(t, in, allow())
	s.Spec.Replicas = new(0)
	commit(t, in, put(s))
	s.Spec.Image = "hello:2"
	refused("spec.privileged: ", put(s))
	far := service("far", "hello:1")
	far.Spec.Capabilities.Add = []string{"NET_ADMIN", "CAP_SYS_ADMIN"}
	refused("spec.capabilities.add[1]: ", put(far))
}

// Services that wait for each other would all wait for ever.
func TestNoneWaitsForItself(t *testing.T) {
	people, _, _ := vault()
	after := func(name string, others ...string) *v1.Service {
		s := service(name, "a:1")
		for _, o := range others {
			s.Spec.DependsOn = append(s.Spec.DependsOn, v1.Dependency{Service: o})
		}
		return s
	}
	commit(t, people, put(after("web", "api", "cache")), put(after("api", "db")), put(after("db")))
	for name, s := range map[string]*v1.Service{"db: api, web, ": after("db", "web"), "db: ": after("db", "db")} {
		_, err := people.Commit(t.Context(), put(s))
		if invalid := new(store.InvalidError); !errors.As(err, &invalid) || !strings.Contains(err.Error(), "spec.dependsOn: forms a cycle with db: db, ") {
			t.Errorf("%s: %v", name, err)
		}
	}
	commit(t, people, put(after("db", "web")), put(after("web"))) // both at once

	guest := after("guest")
	guest.Spec.NetworkOf = "vpn" // its tasks wait until one of vpn runs
	_, err := people.Commit(t.Context(), put(guest), put(after("vpn", "guest")))
	if err == nil || !strings.Contains(err.Error(), "spec.networkOf: forms a cycle with guest") {
		t.Errorf("a service that depends on one which shares its network: %v", err)
	}
}

// A file of many services is applied in many commits, and none may read all that are there.
func TestCheckForCyclesCostsNoMoreInALargeCluster(t *testing.T) {
	cost := func(services int) float64 {
		people, inner, _ := vault()
		for i := range services {
			commit(t, inner, put(service("other-"+strconv.Itoa(i), "a:1")))
		}
		web := service("web", "a:1")
		web.Spec.DependsOn = []v1.Dependency{{Service: "other-0"}}
		return testing.AllocsPerRun(1, func() { commit(t, people, put(web)) })
	}
	if small, large := cost(10), cost(300); large > 2*small {
		t.Errorf("%.0f allocations beside 10 services, and %.0f beside 300", small, large)
	}
}
