package vip

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

func TestEarlierPortOutlastsAFailedUpdate(t *testing.T) {
	contract := Controller{}.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{}, 1), &contract, controltest.Start)
	publishing := func(port int) *v1.VIPSpec {
		return &v1.VIPSpec{Ports: []v1.ServicePort{{Port: 80, HostPort: port, Publish: v1.PublishHost, Protocol: v1.TCP}}}
	}
	had := publishing(5432)
	earlier := exposed(had)
	for _, port := range []int{5432, 6379, 0, 5432} {
		want := publishing(port)
		if want.Firewall = firewall(tx, had, want); want.Firewall == nil || !slices.Equal(want.Firewall.Earlier, earlier) {
			t.Fatalf("with port %d: %+v, want %v", port, want.Firewall, earlier)
		}
		had = want
	}
}
