package enrollment

import (
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/sites/relay"
)

func TestBoxFollowsItsRelay(t *testing.T) {
	b := &Box{DataDir: t.TempDir(), token: relay.Token{Address: "old:1", Fingerprint: "relay"}}
	for _, step := range []struct {
		reached, advertised string
		redials             bool
		order               string
	}{
		{"old:1", "", false, "old:1"}, // a relay of 0.2.5
		{"old:1", "no port", false, "old:1"},
		{"old:1", "new\x1b:1", false, "old:1"},
		{"old:1", "new:1", true, "new:1 old:1"},
		{"old:1", "new:1", false, "new:1 old:1"}, // the new address does not work yet
		{"new:1", "new:1", false, "new:1 old:1"},
		{"new:1", "typo:1", true, "typo:1 new:1 old:1"},
	} {
		redials := b.learnAddress(step.reached, step.advertised)
		if order := strings.Join(b.dialOrder(), " "); redials != step.redials || order != step.order || b.addresses().Reached != step.reached {
			t.Errorf("%+v: redials = %t, order = %s, addresses = %+v", step, redials, order, b.addresses())
		}
	}
	b.token = relay.Token{Address: "other:1", Fingerprint: "other relay"}
	if order := strings.Join(b.dialOrder(), " "); order != "other:1" {
		t.Errorf("order with the token of another relay = %s", order)
	}
}
