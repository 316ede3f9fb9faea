package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

var conditions = map[string]v1.DependencyCondition{
	types.ServiceConditionStarted:               v1.DependsStarted,
	types.ServiceConditionHealthy:               v1.DependsReady,
	types.ServiceConditionCompletedSuccessfully: v1.DependsCompleted,
}

// dependencies converts depends_on.
func (c *serviceConverter) dependencies() {
	for _, name := range meta.SortedKeys(c.in.DependsOn) {
		d := c.in.DependsOn[name]
		if _, there := c.project.Services[name]; !there {
			continue // it is not required, and its profile is not active
		}
		// Tasks follow the one whose network they share anyway.
		restart := d.Restart && c.in.NetworkMode != types.ServicePrefix+name && !c.restartIsImplied(name)
		c.spec.DependsOn = append(c.spec.DependsOn,
			v1.Dependency{Service: c.name(name), Condition: conditions[d.Condition], Restart: restart, Optional: !d.Required})
	}
}

// letComplete keeps Swarm's default, to always restart, from a service whose completion another one awaits.
func (c *serviceConverter) letComplete() {
	isWritten := c.in.Restart != "" || c.in.Deploy != nil && c.in.Deploy.RestartPolicy != nil
	if isWritten || c.spec.Restart.Policy == v1.RestartOnFailure {
		return
	}
	for _, other := range c.project.Services {
		if other.DependsOn[c.in.Name].Condition == types.ServiceConditionCompletedSuccessfully {
			c.setIfValid(at("restart"), func(x *v1.ServiceSpec) { x.Restart.Policy = v1.RestartOnFailure })
			return
		}
	}
}

// restartIsImplied reports whether a dependency has restart only because the library adds it to links and shared
// namespaces. That needs no restart here, where names keep their addresses.
func (c *serviceConverter) restartIsImplied(name string) bool {
	linked := slices.ContainsFunc(c.in.Links, func(link string) bool { return strings.HasPrefix(link+":", name+":") })
	shared := slices.Contains([]string{c.in.Ipc, c.in.Pid, c.in.Uts, c.in.Cgroup}, types.ServicePrefix+name)
	written := func(keys ...string) bool { return c.sources.has(append(at("services", c.in.Name), keys...)) }
	return (linked || shared) && written() && !written("extends") && !written("depends_on", name, "restart")
}
