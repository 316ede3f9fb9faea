package proxy

import (
	"errors"
	"reflect"
	"slices"
	"strings"
)

var errLookalike = errors.New("the path differs from a protected one only in case or in a slash at its end")

// findProtectedParts gives each route the protected routes of its service that are below it. Express and ASP.NET take
// /ADMIN and /admin/ for /admin, so those must not reach them by the rule for /.
func (t *table) findProtectedParts() {
	type site struct{ host, service string }
	protected := map[site][]*route{}
	for key, r := range t.routes {
		if r.steps != nil && r.steps.IsProtected() {
			at := site{key.host, r.service}
			protected[at] = append(protected[at], r)
		}
	}
	for key, r := range t.routes {
		own := key.folded()
		for _, other := range protected[site{key.host, r.service}] {
			part := other.key.folded()
			isBelow := !own.exact && part != own && own.matches(part.path)
			if isBelow && r.bypasses(other) {
				r.protectedParts = append(r.protectedParts, part)
			}
		}
	}
}

// bypasses reports whether a request that takes r escapes a check of another route, which may be nil.
func (r *route) bypasses(other *route) bool {
	if other == nil || other == r || other.steps == nil {
		return false
	}
	theirs := other.steps
	// The checks of / are not meant for another service at /app.
	isAbove := len(other.key.path) < len(r.key.path)
	if isAbove && (other.service != r.service || !theirs.IsProtected()) {
		return false
	}
	// The service of forwardAuth may have its own rules for each path.
	if theirs.ForwardAuth != nil && foldPath(other.key.path) != foldPath(r.key.path) {
		return true
	}
	ours := r.steps
	if ours == nil || r.ingress != other.ingress { // another Ingress may trust other proxies
		ours = &steps{}
	}
	// A redirect can close a path, and a service may trust a header that the rule sets or removes.
	return lacks(ours.Allow, theirs.Allow) || lacks(ours.BasicAuth, theirs.BasicAuth) ||
		lacks(ours.ForwardAuth, theirs.ForwardAuth) || lacks(ours.Redirect, theirs.Redirect) ||
		lacks(ours.RequestHeaders, theirs.RequestHeaders)
}

// isCoveredBy reports whether another route, which may be nil, keeps some paths of r from its backends. That protects
// them without any step, as when /admin leads to a login proxy or to a missing service.
func (r *route) isCoveredBy(other *route) bool {
	return other != nil && len(other.key.path) >= len(r.key.path) && !slices.Equal(other.backends, r.backends)
}

func lacks[Step any](ours, theirs *Step) bool {
	return theirs != nil && !reflect.DeepEqual(ours, theirs)
}

// matchPatterns reports whether the steps, which may be nil, compare the path with patterns. One for /app/ would miss
// /app;x/.
func (s *steps) matchPatterns() bool {
	return s != nil && (s.ForwardAuth != nil || s.pathRegex != nil || s.redirectRegex != nil)
}

func (k routeKey) folded() routeKey { return routeKey{path: foldPath(k.path), exact: k.exact} }

func foldPath(path string) string {
	return strings.TrimRight(strings.ToLower(strings.ToUpper(path)), "/")
}

func (k routeKey) matches(path string) bool {
	rest, ok := strings.CutPrefix(path, k.path)
	return ok && (rest == "" || !k.exact && rest[0] == '/')
}

// unlessLookalike returns the route, which may be nil, unless a reading of the path resembles a protected part of it.
func (r *route) unlessLookalike(readings ...string) (*route, error) {
	if r == nil || r.protectedParts == nil {
		return r, nil
	}
	for _, path := range readings {
		folded := foldPath(path)
		if slices.ContainsFunc(r.protectedParts, func(part routeKey) bool { return part.matches(folded) }) {
			return nil, errLookalike
		}
	}
	return r, nil
}
