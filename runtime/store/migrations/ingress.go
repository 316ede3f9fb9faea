package migrations

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// Releases 0.2.2 to 0.2.6 put a mark before the service of a rule that 0.2.1 must not serve: in etcd, in the manifests of
// sets, and in what they send to workers.
const (
	stepsMark = "steps:" // the rule has steps
	aboveMark = "above:" // a protected rule is below its path
)

// nobody is an address from which no client comes.
const nobody = "0.0.0.0/32"

// unmarkRules removes the marks. If a manager of 0.2.1 has written a rule since, it has dropped the steps, which may have
// asked for a password. Such a rule admits nobody until its Ingress is applied again.
func unmarkRules(ing *v1.Ingress) {
	for i := range ing.Spec.Rules {
		r := &ing.Spec.Rules[i]
		service, hadSteps := strings.CutPrefix(r.Service, stepsMark)
		r.Service = strings.TrimPrefix(service, aboveMark)
		if hadSteps && !r.HasSteps() {
			r.Allow = &v1.IngressAllow{Addresses: []string{nobody}}
		}
	}
}
