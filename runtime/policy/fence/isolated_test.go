package fence

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

type lastFences map[string]Fence

func (l *lastFences) SetFences(_ context.Context, all map[string]Fence) map[string]error {
	*l = all
	return nil
}

func TestIsolatedTasksReachNothing(t *testing.T) {
	var set lastFences
	i := Isolated{&set}
	i.SetFences(t.Context(), map[string]Fence{"web": {}})
	for _, text := range []string{"192.0.2.1", "2001:db8::1"} {
		if !slices.ContainsFunc(set["web"].Closed, func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr(text)) }) {
			t.Errorf("%s is open: %v", text, set)
		}
	}
	for name, c := range map[string]struct {
		template v1.TaskTemplate
		leaks    bool
	}{
		"a local volume":    {v1.TaskTemplate{Mounts: []v1.Mount{{Volume: "db"}}}, false},
		"a share":           {v1.TaskTemplate{Mounts: []v1.Mount{{Volume: "db", Share: &v1.Share{}}}}, true},
		"a read-only share": {v1.TaskTemplate{Mounts: []v1.Mount{{Volume: "db", Share: &v1.Share{}, ReadOnly: true}}}, false},
		"the host network":  {v1.TaskTemplate{HostNetwork: true}, true},
		"a LAN address":     {v1.TaskTemplate{LAN: []v1.LANInterface{{}}}, true},
	} {
		if leak := i.Leak(&v1.Task{Spec: v1.TaskSpec{TaskTemplate: c.template}}); (leak != "") != c.leaks {
			t.Errorf("%s: leak = %q, want one: %t", name, leak, c.leaks)
		}
	}
}
