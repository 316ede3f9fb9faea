package sets

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/network/routing"
)

// keepProtection adds to stays the Ingresses without which a rollback would open a route, and reports whether there are
// any. present may include the Ingresses of other sets, whose rules get the requests of a rule that is removed.
func keepProtection(stays map[meta.Key]bool, earlier, later map[meta.Key]meta.Object, present []*v1.Ingress) bool {
	failed, mixture := maps.Clone(later), maps.Clone(earlier)
	for _, ing := range present {
		if key := ing.Key(); earlier[key] == nil && later[key] == nil {
			failed[key], mixture[key], stays[key] = ing, ing, true
		}
	}
	now := routing.Of(failed)
	for kept := false; ; kept = true {
		for key, staying := range stays {
			if staying {
				mixture[key] = failed[key]
			}
		}
		opened := slices.DeleteFunc(openedBy(now, routing.Of(mixture)), func(key meta.Key) bool { return stays[key] })
		if len(opened) == 0 {
			return kept
		}
		keepIngress(opened[0], stays, earlier, later)
	}
}

// keepIngress keeps an Ingress with its passwords and its new Secrets. Those with which it has traded routes stay too,
// or a route would be lost or claimed twice.
func keepIngress(key meta.Key, stays map[meta.Key]bool, earlier, later map[meta.Key]meta.Object) {
	stays[key] = true
	if ing, ok := later[key].(*v1.Ingress); ok {
		for _, used := range ing.Spec.References() {
			if earlier[used] == nil || slices.Contains(ing.Spec.PasswordSecrets(), used.Name) {
				stays[used] = true
			}
		}
	}
	keepRivals := func(o meta.Object, others map[meta.Key]meta.Object) {
		routes := map[string]bool{}
		for _, r := range routing.Rules(o) {
			routes[r.Route()] = true
		}
		isShared := func(r v1.IngressRule) bool { return routes[r.Route()] }
		for rival, other := range others {
			if !stays[rival] && slices.ContainsFunc(routing.Rules(other), isShared) {
				keepIngress(rival, stays, earlier, later)
			}
		}
	}
	keepRivals(later[key], earlier)
	keepRivals(earlier[key], later)
}

// openedBy returns two Ingresses for each route that next protects less: the one that has it, and the one that would.
func openedBy(now, next routing.Table) (keys []meta.Key) {
	for _, route := range now.Compare(next) {
		if len(route.Losses()) > 0 {
			keys = append(keys, route.Before.Ingress, route.After.Ingress)
		}
	}
	return keys
}
