package compose

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// setIfValid converts a key for which Docker takes more values than a Service can have. Such a value is left out with a
// warning. set gets a shallow copy of the spec.
func (c *serviceConverter) setIfValid(key []string, set func(*v1.ServiceSpec)) {
	next := *c.spec
	set(&next)
	known := problemsOf(*c.spec)
	for _, p := range problemsOf(next) {
		if !slices.Contains(known, p) {
			here := slices.Concat(at("services", c.in.Name), key)
			c.warn(here, "is left out: %s: %s", strings.TrimPrefix(p.Path, "spec."), p.Reason)
			return
		}
	}
	*c.spec = next
}

func problemsOf(spec v1.ServiceSpec) []meta.Problem {
	s := meta.CloneOf(&v1.Service{Spec: spec})
	s.Spec.Default()
	var all meta.Problems
	s.Spec.Validate(&all, "spec")
	return all.List
}
