package manifest

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// NetworksChanged is the reason of the finding that all tasks restart in other networks.
const NetworksChanged FindingReason = "NetworksChanged"

// changedNetworks finds a change of the task network or the service network.
func (c *checker) changedNetworks() {
	for _, step := range c.steps {
		from, existed := step.From.(*v1.Cluster)
		to, stays := step.To.(*v1.Cluster)
		if !existed || !stays {
			continue
		}
		was, is := from.Spec, to.Spec
		was.Default()
		is.Prepare(&was, nil)
		var changes []string
		if is.TaskNetwork != was.TaskNetwork {
			changes = append(changes, "tasks move from "+was.TaskNetwork+" to "+is.TaskNetwork)
		}
		if is.ServiceNetwork != was.ServiceNetwork {
			changes = append(changes, "virtual IPs move from "+was.ServiceNetwork+" to "+is.ServiceNetwork)
		}
		if len(changes) > 0 {
			c.add(NetworksChanged, step.Key, "%s: all tasks restart at once; volumes and host paths keep their data",
				strings.Join(changes, ", and "))
		}
	}
}
