// Package routing tells what a change of Ingresses does to their routes, and which checks these keep for earlier
// versions of their services.
//
// The package is not for users, and may change in any release.
package routing

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Rules returns the rules of an object, if it is an Ingress.
func Rules(o meta.Object) []v1.IngressRule {
	if ing, ok := o.(*v1.Ingress); ok {
		return ing.Spec.Rules
	}
	return nil
}

// Table has rules by host.
type Table map[string][]*Rule

// Rule is a rule with the Ingress that has it.
type Rule struct {
	v1.IngressRule
	Ingress meta.Key
}

// Of returns the table of the Ingresses among some objects.
func Of(objects map[meta.Key]meta.Object) Table {
	all := Table{}
	byName := func(a, b meta.Key) int { return strings.Compare(a.Name, b.Name) }
	for _, key := range slices.SortedFunc(maps.Keys(objects), byName) {
		all.add(Rules(objects[key]), key)
	}
	return all
}

func tableOf(rules []v1.IngressRule) Table {
	t := Table{}
	t.add(rules, meta.Key{})
	return t
}

func (t Table) add(rules []v1.IngressRule, ingress meta.Key) {
	for _, r := range rules {
		if r.PathType != v1.PathExact {
			r.Path = strings.TrimRight(r.Path, "/")
		} else if r.Path == "" {
			r.Path = "/"
		}
		t[r.Host] = append(t[r.Host], &Rule{r, ingress})
	}
}

// Route is a host and a path, with the rules that serve it in two tables.
type Route struct {
	Name          string
	Before, After *Rule
	requests      *Rule // has the path
}

// Compare returns the routes that both tables serve. A route may occur more than once.
func (t Table) Compare(next Table) (routes []Route) {
	for _, host := range slices.Concat(meta.SortedKeys(t), meta.SortedKeys(next)) {
		before, after := t.rulesFor(host), next.rulesFor(host)
		for _, r := range slices.Concat(before, after) {
			if is, would := r.servedBy(before), r.servedBy(after); is != nil && would != nil {
				routes = append(routes, Route{cmp.Or(host, "*") + cmp.Or(r.Path, "/"), is, would, r})
			}
		}
	}
	return routes
}

// rulesFor returns the rules of the most specific host that has any.
func (t Table) rulesFor(host string) []*Rule {
	_, parent, _ := strings.Cut(host, ".")
	for _, name := range []string{host, "*." + parent} {
		if t[name] != nil {
			return t[name]
		}
	}
	return t[""]
}

// servedBy returns the one of some rules that gets the requests for the path of r, or nil.
func (r *Rule) servedBy(rules []*Rule) (best *Rule) {
	for _, other := range rules {
		rest, ok := strings.CutPrefix(r.Path, other.Path)
		switch {
		case !ok, rest != "" && rest[0] != '/':
		case other.PathType == v1.PathExact:
			if rest == "" && r.PathType == v1.PathExact {
				return other
			}
		case best == nil, len(other.Path) > len(best.Path):
			best = other
		}
	}
	return best
}

// Losses says in which ways the route is protected less than before.
// Any forwardAuth is as good as another, so that a mistake in it can be taken back.
func (r Route) Losses() (losses []string) {
	switch was, is := r.Before.Allow, r.After.Allow; {
	case was == nil:
	case is == nil:
		losses = append(losses, "loses its allowlist")
	case slices.ContainsFunc(is.Addresses, func(network string) bool { return !allows(was, network) }):
		losses = append(losses, "allows more addresses")
	}
	switch was, is := r.Before.BasicAuth, r.After.BasicAuth; {
	case was == nil:
	case is == nil:
		losses = append(losses, "loses basicAuth")
	case is.Secret != was.Secret || is.FileKey() != was.FileKey():
		losses = append(losses, "uses another password file")
	}
	if r.Before.ForwardAuth != nil && r.After.ForwardAuth == nil {
		losses = append(losses, "loses forwardAuth")
	}
	return losses
}

// IsExposed reports whether a route loses all its checks, or gets other passwords.
func (r Route) IsExposed() bool {
	if was, is := r.Before.BasicAuth, r.After.BasicAuth; was != nil && is != nil {
		return is.Secret != was.Secret || is.FileKey() != was.FileKey()
	}
	return r.Before.hasCheck() && !r.After.hasCheck()
}

func (r *Rule) hasCheck() bool { return r.Allow != nil || r.BasicAuth != nil || r.ForwardAuth != nil }

func allows(list *v1.IngressAllow, network string) bool {
	own := v1.ParseClientNetwork(network)
	return slices.ContainsFunc(list.Addresses, func(text string) bool {
		allowed := v1.ParseClientNetwork(text)
		return allowed.Bits() <= own.Bits() && allowed.Contains(own.Addr())
	})
}
