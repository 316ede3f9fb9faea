package v1

import (
	"slices"
	"strings"
)

// A mark precedes the service of a rule that release 0.2.1 must not serve, in etcd and in what workers see.
// That release finds no such service, and answers 503.
const (
	stepsMark = "steps:" // it would skip the steps
	aboveMark = "above:" // it would pass /ADMIN by this rule, although /admin is protected
)

// ProtectedRules returns the rules that admit only some clients, or may have before they lost their steps.
func (s *IngressSpec) ProtectedRules() (all []IngressRule) {
	for _, r := range s.Rules {
		if r.IsProtected() || r.LostSteps() {
			r.Service = r.BareService()
			all = append(all, r)
		}
	}
	return all
}

// IsAbove reports whether a rule leads to the host and service of another one, and includes a spelling of its path.
func (r IngressRule) IsAbove(other IngressRule) bool {
	if r.Host != other.Host || r.Service != other.Service || r.PathType == PathExact {
		return false
	}
	fold := func(path string) string { return strings.TrimRight(strings.ToLower(strings.ToUpper(path)), "/") + "/" }
	return strings.HasPrefix(fold(other.Path), fold(r.Path))
}

// MarkRules returns a copy of rules in which those with steps, and those above a protected one, are marked.
func MarkRules(rules, protected []IngressRule) []IngressRule {
	rules = slices.Clone(rules)
	for i, r := range rules {
		switch {
		case r.HasSteps():
			rules[i].Service = stepsMark + r.BareService()
		case slices.ContainsFunc(protected, r.IsAbove):
			rules[i].Service = aboveMark + r.BareService()
		}
	}
	return rules
}

// Unmarked undoes MarkRules. A rule that has lost its steps keeps leading nowhere.
func (r IngressRule) Unmarked() IngressRule {
	if !r.LostSteps() {
		r.Service = r.BareService()
	}
	return r
}

// LostSteps reports whether release 0.2.1 has stored or passed on a rule, and has thus dropped its steps.
func (r IngressRule) LostSteps() bool {
	return strings.HasPrefix(r.Service, stepsMark) && !r.HasSteps()
}

// BareService returns the service without any mark.
func (r IngressRule) BareService() string {
	return strings.TrimPrefix(strings.TrimPrefix(r.Service, stepsMark), aboveMark)
}
