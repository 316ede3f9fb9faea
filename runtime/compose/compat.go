package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// restartIsImplied reports whether a dependency has restart only because the library adds it to links and shared namespaces. Names keep
// their addresses here, and managers of release 0.2 would refuse the field in a project that has not changed.
func (c *serviceConverter) restartIsImplied(name string) bool {
	linked := slices.ContainsFunc(c.in.Links, func(link string) bool { return strings.HasPrefix(link+":", name+":") })
	shared := slices.Contains([]string{c.in.Ipc, c.in.Pid, c.in.Uts, c.in.Cgroup}, types.ServicePrefix+name)
	written := func(keys ...string) bool { return c.sources.has(append(at("services", c.in.Name), keys...)) }
	return (linked || shared) && written() && !written("extends") && !written("depends_on", name, "restart")
}

// setIfValid converts a key that release 0.2.3 left out. That release accepted any value, so one that a Service cannot
// have is left out with a warning. set gets a shallow copy of the spec.
func (c *serviceConverter) setIfValid(key []string, set func(*v1.ServiceSpec)) {
	if c.earlier {
		return
	}
	next := *c.spec
	set(&next)
	known := problemsOf(*c.spec)
	for _, p := range problemsOf(next) {
		if !slices.Contains(known, p) {
			c.warn(slices.Concat(at("services", c.in.Name), key), "is left out: %s: %s", strings.TrimPrefix(p.Path, "spec."), p.Reason)
			return
		}
	}
	*c.spec, c.corrected = next, true
}

func problemsOf(spec v1.ServiceSpec) []meta.Problem {
	s := meta.CloneOf(&v1.Service{Spec: spec})
	s.Spec.Default()
	var all meta.Problems
	s.Spec.Validate(&all, "spec")
	return all.List
}

// PlaceOfField is like Place, for the key from which a field of a Service, such as hostPID, was converted.
func (p *Project) PlaceOfField(service, field string) (file string, line int) {
	name, known := p.written[service]
	if !known {
		return "", 0
	}
	return p.sources.find(at("services", name, cmp.Or(keys[field], field)))
}
