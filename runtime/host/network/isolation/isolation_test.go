package isolation

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestPlaces(t *testing.T) {
	service := func(name, address string, networks ...string) host.Service {
		return host.Service{Name: name, VIPSpec: v1.VIPSpec{Networks: networks, Backends: []v1.Backend{{Address: address}}}}
	}
	both := service("both", "10.0.1.4", "b", "a")
	both.Others = []string{"10.0.2.9", ""}
	p := policyFor([]host.Service{service("plain", "10.0.1.2"), service("a", "10.0.1.3", "a"), both, service("c", "10.0.1.5", "c", v1.DefaultNetwork),
		service("too", "10.0.1.6", "a", "b")})
	networks := p.networks()
	for _, addresses := range networks {
		slices.SortFunc(addresses, netip.Addr.Compare)
	}
	got := fmt.Sprint(len(p.groups), " groups ", networks, " apart ", p.restricted)
	want := "3 groups map[a:[10.0.1.3 10.0.1.4 10.0.1.6 10.0.2.9] b:[10.0.1.4 10.0.1.6 10.0.2.9] c:[10.0.1.5] default:[10.0.1.5]]" +
		" apart [10.0.1.3 10.0.1.4 10.0.1.6 10.0.2.9]"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
