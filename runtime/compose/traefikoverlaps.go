package compose

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// candidate is an alternative of the rule of a router. Traefik gives a request to the one with the highest priority,
// and compares prefixes as text. The ingress gives it to the most specific one, and compares segments.
type candidate struct {
	written, route  match
	served          bool // it becomes a rule
	router, service string
	priority        int64
	steps           v1.IngressRule
	here            []string
}

// priorityOf returns the priority of a router, which by default is the length of its rule.
func priorityOf(options traefikLabels) int64 {
	given, _ := strconv.ParseInt(options["priority"].value, 10, 64)
	return cmp.Or(given, int64(len(options["rule"].value)))
}

// checkOverlaps refuses a router that would get requests which Traefik gives to another, and a protected router if some
// of its requests would go to a route without that protection.
func (c *converter) checkOverlaps(all []candidate) {
	if len(all) > v1.MaxIngressRules {
		c.refuse(all[0].here, "the project has too many routes to check that none bypasses this one; split it")
		return
	}
	byHost := map[string][]*candidate{}
	for i, a := range all {
		byHost[a.route.host] = append(byHost[a.route.host], &all[i])
	}
	for _, host := range meta.SortedKeys(byHost) {
		_, domain, _ := strings.Cut(host, ".")
		rivals := slices.Concat(byHost[host], byHost["*."+domain], byHost[""])
		for _, a := range rivals {
			// These stand for all paths, since no route has a *.
			base := strings.TrimSuffix(a.route.path, "/")
			for _, path := range []string{a.route.path, base + "/", base + "/*", a.route.path + "*"} {
				if !c.checkRequest(match{host, path, true}, rivals) {
					return
				}
			}
		}
	}
}

// checkRequest reports whether a request is routed and protected here as in Traefik.
func (c *converter) checkRequest(request match, rivals []*candidate) bool {
	var ours *candidate
	var theirs []*candidate // of several with one priority, Traefik may take any
	for _, a := range rivals {
		matches := a.served && a.route.host == request.host && request.within(a.route)
		if matches && (ours == nil || compareMatches(a.route, ours.route) > 0) {
			ours = a
		}
		switch {
		case !strings.HasPrefix(request.path, a.written.path), a.written.exact && request.path != a.written.path:
		case len(theirs) == 0 || a.priority > theirs[0].priority:
			theirs = []*candidate{a}
		case a.priority == theirs[0].priority:
			theirs = append(theirs, a)
		}
	}
	for _, a := range theirs {
		if ours == nil || protectsLike(ours.steps, a.steps) {
			continue
		}
		advice := "if that is right, give " + ours.router + " a higher priority"
		switch partOfSegment := !a.route.exact && !request.within(a.route); {
		case partOfSegment && a.service != ours.service: // the request does not reach what is protected
			continue
		case partOfSegment:
			advice = "if that is right, write (Path(`" + a.route.path + "`) || PathPrefix(`" + a.route.path + "/`))"
		case ours.written.path == request.path+"/":
			advice = "if that is right, end the prefix of " + ours.router + " without /"
		}
		c.refuse(a.here, "protects %s%s, which here would go to the router %s without that protection; %s",
			request.host, request.path, ours.router, advice)
		return false
	}
	if isOutranked(request, ours, theirs) {
		c.refuse(ours.here, "would get %s%s, which Traefik gives to the router %s for its priority or longer rule; "+
			"if that is right, give %s a higher priority, or else remove it", request.host, request.path, theirs[0].router, ours.router)
		return false
	}
	return true
}

// isOutranked reports whether a request would be served differently here because priorities do not count.
func isOutranked(request match, ours *candidate, theirs []*candidate) bool {
	return ours != nil && len(theirs) > 0 && !slices.ContainsFunc(theirs, func(a *candidate) bool {
		outranks := a.served && a.priority > ours.priority && request.within(a.route)
		return !outranks || reflect.DeepEqual(a.steps, ours.steps)
	})
}

// protectsLike reports whether a rule has all the protection of another.
func protectsLike(r, other v1.IngressRule) bool {
	return (other.Allow == nil || reflect.DeepEqual(r.Allow, other.Allow)) &&
		(other.BasicAuth == nil || reflect.DeepEqual(r.BasicAuth, other.BasicAuth)) &&
		(other.ForwardAuth == nil || reflect.DeepEqual(r.ForwardAuth, other.ForwardAuth))
}
