package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// restartIsImplied reports whether a dependency has restart only because the library adds it to links and shared namespaces. Names keep
// their addresses here, and managers of release 0.2 would refuse the field in a project that has not changed.
func (c *serviceConverter) restartIsImplied(name string) bool {
	linked := slices.ContainsFunc(c.in.Links, func(link string) bool { return strings.HasPrefix(link+":", name+":") })
	shared := slices.Contains([]string{c.in.Ipc, c.in.Pid, c.in.Uts, c.in.Cgroup}, types.ServicePrefix+name)
	written := func(keys ...string) bool { return c.sources.has(append(at("services", c.in.Name), keys...)) }
	return (linked || shared) && written() && !written("extends") && !written("depends_on", name, "restart")
}
