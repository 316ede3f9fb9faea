package tasks

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// setStopOrder tells the host which services have to outlast the containers of a task at a shutdown.
func setStopOrder(t *v1.Task, containers []host.Task) {
	names := v1.ServicesNeededBy(t)
	slices.Sort(names)
	names = slices.Compact(names)
	for i := range containers {
		containers[i].DependsOn = names
	}
}
