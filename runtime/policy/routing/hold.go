package routing

import (
	"cmp"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Condition and reason of an Ingress that is served with checks which its spec no longer has.
const (
	ConditionChecksKept = "ChecksKept"
	ReasonUpdating      = "Updating"       // they go when the tasks of the earlier version are gone
	ReasonVersionIsBack = "EarlierVersion" // they stay until a user acts
)

// Held is a route that keeps a check for an earlier version of its service.
type Held struct{ Ingress, Route, Service string }

// Hold returns Ingresses as they are to be served, in the same order: no route has fewer checks than those behind which
// a version of its service was deployed that may get its requests. service returns a Service, or nil.
func Hold(all []*v1.Ingress, service func(name string) *v1.Service) (served []*v1.Ingress, held []Held) {
	byService := map[string][]*v1.Ingress{}
	for _, ing := range all {
		for _, name := range ing.Spec.Services() {
			byService[name] = append(byService[name], ing)
		}
	}
	served = slices.Clone(all)
	for _, name := range meta.SortedKeys(byService) {
		for _, p := range Former(service(name), func() []*v1.Ingress { return byService[name] }) {
			held = append(held, hold(served, name, p.Rules)...)
		}
	}
	return served, held
}

// Former is InForce without the rules that the Ingresses of the service have anyway.
func Former(s *v1.Service, ingresses func() []*v1.Ingress) History {
	return slices.DeleteFunc(InForce(s), func(p Period) bool { return sameRules(p.Rules, rulesTo(s.Metadata.Name, ingresses())) })
}

// hold replaces the Ingresses in which a route to a service is weaker than in some earlier rules.
func hold(served []*v1.Ingress, service string, earlier []v1.IngressRule) (held []Held) {
	objects := map[meta.Key]meta.Object{}
	for _, ing := range served {
		objects[ing.Key()] = ing
	}
	for _, route := range tableOf(earlier).Compare(Of(objects)) {
		if route.After.Service != service || !route.isWeakened() {
			continue
		}
		// A rule for a part of its paths leaves the others as they are. One for another host would take all of that.
		rule := route.After.IngressRule
		rule.Path, rule.PathType = cmp.Or(route.requests.Path, "/"), route.requests.PathType
		at := slices.IndexFunc(served, func(ing *v1.Ingress) bool { return ing.Key() == route.After.Ingress })
		ing := *served[at]
		ing.Spec.Rules = slices.Clone(ing.Spec.Rules)
		i := slices.IndexFunc(ing.Spec.Rules, func(r v1.IngressRule) bool { return r.Route() == rule.Route() })
		if i < 0 {
			i, ing.Spec.Rules = len(ing.Spec.Rules), append(ing.Spec.Rules, rule)
		}
		ing.Spec.Rules[i], served[at] = withChecks(ing.Spec.Rules[i], route.Before.IngressRule), &ing
		if h := (Held{ing.Metadata.Name, route.Name, service}); !slices.Contains(held, h) {
			held = append(held, h)
		}
	}
	return held
}

func (r Route) isWeakened() bool {
	return !reflect.DeepEqual(withChecks(r.After.IngressRule, r.Before.IngressRule), r.After.IngressRule)
}

// withChecks gives a rule the checks of an earlier one that it lacks. A login that takes the place of another counts
// at once, since the earlier one may admit somebody who was removed.
func withChecks(r, was v1.IngressRule) v1.IngressRule {
	switch {
	case r.Allow == nil:
		r.Allow = was.Allow
	case was.Allow != nil:
		r.Allow = commonAddresses(r.Allow, was.Allow)
	}
	gainsBasic := r.BasicAuth != nil && was.BasicAuth == nil
	gainsForward := r.ForwardAuth != nil && was.ForwardAuth == nil
	if !gainsBasic && !gainsForward {
		r.BasicAuth, r.ForwardAuth = cmp.Or(r.BasicAuth, was.BasicAuth), cmp.Or(r.ForwardAuth, was.ForwardAuth)
	}
	return r
}

// commonAddresses returns what two lists both admit. Two networks are disjoint, or one contains the other.
func commonAddresses(a, b *v1.IngressAllow) *v1.IngressAllow {
	both := slices.DeleteFunc(slices.Clone(a.Addresses), func(network string) bool { return !allows(b, network) })
	if len(both) == len(a.Addresses) {
		return a
	}
	for _, network := range b.Addresses {
		if allows(a, network) && !slices.Contains(both, network) {
			both = append(both, network)
		}
	}
	return &v1.IngressAllow{Addresses: both}
}
