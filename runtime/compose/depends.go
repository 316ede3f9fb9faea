package compose

import (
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
