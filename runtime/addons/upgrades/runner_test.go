package upgrades

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestManagerHasLostAllNodes(t *testing.T) {
	node := func(name string, state v1.NodeState, fallback string) meta.Object {
		n := meta.New[v1.Node](name)
		n.Status = v1.NodeStatus{State: state, FallbackVersion: fallback}
		return n
	}
	silent := node("w1", v1.NodeSuspect, "1.0")
	for name, c := range map[string]struct {
		others []meta.Object
		want   bool
	}{
		"alone":                     {nil, false},
		"an upgraded one is silent": {[]meta.Object{silent}, true},
		"another answers":           {[]meta.Object{silent, node("w2", v1.NodeReady, "1.0")}, false},
		"one was away all along":    {[]meta.Object{node("w1", v1.NodeDown, "")}, false},
		"health is ignored":         {[]meta.Object{silent, &v1.Upgrade{Spec: v1.UpgradeSpec{IgnoreHealth: true}}}, false},
	} {
		if got := hasLostAllNodes("m", append(c.others, node("m", v1.NodeReady, "1.0"))); got != c.want {
			t.Errorf("%s: lost = %v, want %v", name, got, c.want)
		}
	}
}
