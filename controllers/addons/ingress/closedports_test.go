package ingress

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestClosedPortOfIngress(t *testing.T) {
	plain, moved := v1.IngressRule{Service: "web"}, v1.IngressRule{Service: "web", Redirect: &v1.IngressRedirect{}}
	guarded := v1.IngressRule{Service: "shop", ForwardAuth: &v1.IngressForwardAuth{Service: "web"}}
	for name, c := range map[string]struct {
		rule           v1.IngressRule
		state          v1.ClosedPort
		fault, pending string
	}{
		"open":        {plain, "", "", ""},
		"starting":    {plain, v1.ClosedRecently, "", v1.IngressPending},
		"closed":      {plain, v1.ClosedLong, v1.IngressNotListening, ""},
		"redirect":    {moved, v1.ClosedLong, "", ""},
		"forwardAuth": {guarded, v1.ClosedLong, v1.IngressNotListening, ""},
	} {
		reporting, older := &v1.Node{}, &v1.Node{}
		reporting.Status.Ingress = &v1.NodeIngress{ClosedPorts: map[string]v1.ClosedPort{"http://web:80": c.state}}
		ing, targets := &v1.Ingress{Spec: v1.IngressSpec{Rules: []v1.IngressRule{c.rule}}}, c.rule.Targets()
		fault, pending := closedPort(ing, targets[len(targets)-1], 80, []*v1.Node{older, reporting})
		if fault.reason != c.fault || pending.reason != c.pending {
			t.Errorf("%s: fault = %v, pending = %v", name, fault, pending)
		}
	}
}
