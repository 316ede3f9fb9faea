package ingress

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// closedSteps are those of a route without backends that stands in for a protected one.
// They need no Secret, and make the proxy refuse the lookalikes of the path.
func closedSteps() *host.RouteSteps {
	return &host.RouteSteps{Rule: v1.IngressRule{Allow: &v1.IngressAllow{Addresses: []string{"0.0.0.0/0", "::/0"}}}}
}

// closedRoutes returns routes without backends for the protected rules of Ingresses that do not select this node.
// Their requests would otherwise take one of its routes with a shorter path, or with a less specific host.
func closedRoutes(routes []host.Route, others []*v1.Ingress, redirects func(host.Route) bool) (more []host.Route) {
	byHost, closed := map[string][]host.Route{}, map[string][]host.Route{}
	for _, r := range routes {
		byHost[r.Host] = append(byHost[r.Host], r)
	}
	for _, ing := range slices.SortedFunc(slices.Values(others), v1.CompareIngresses) {
		for _, r := range ing.Spec.Rules {
			if !r.IsProtected() {
				continue
			}
			closed[r.Host] = append(closed[r.Host], host.Route{Ingress: ing.Metadata.Name, Service: r.Service,
				Host: r.Host, Path: r.Path, Exact: r.PathType == v1.PathExact, Steps: closedSteps()})
		}
	}
	for _, name := range meta.SortedKeys(closed) { // the less specific first
		added := closed[name]
		if byHost[name] == nil { // with routes of its own, a host no longer takes those of its fallback
			inherited := byHost[fallbackOf(name, byHost)]
			if inherited == nil {
				continue
			}
			for _, r := range inherited {
				r.Host = name
				if !slices.ContainsFunc(closed[name], func(c host.Route) bool { return covers(c, r) }) {
					added = append(added, r)
				}
			}
		}
		for i, r := range added {
			added[i].RedirectHTTP = r.RedirectHTTP || redirects(r)
		}
		byHost[name], more = append(byHost[name], added...), append(more, added...)
	}
	return more
}

// covers reports whether the path of a is a prefix that includes the path of b.
func covers(a, b host.Route) bool {
	return !a.Exact && strings.HasPrefix(b.Path+"/", strings.TrimRight(a.Path, "/")+"/")
}

// fallbackOf returns the host whose routes serve one that has none.
func fallbackOf(name string, byHost map[string][]host.Route) string {
	if _, parent, _ := strings.Cut(name, "."); byHost["*."+parent] != nil {
		return "*." + parent
	}
	return ""
}
