package tasks

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// setStopOrder tells the host which services have to outlast the containers of a task at a shutdown.
func setStopOrder(tx *control.Tx, t *v1.Task, containers []host.Task) {
	names := v1.ServicesNeededBy(t)
	if svc, ok := control.Get[v1.Service](tx, t.Spec.Service); ok { // a leader of 0.2.3 does not annotate tasks
		for _, on := range v1.OnServices(svc.Spec.DependsOn) {
			names = append(names, on.Service)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for i := range containers {
		containers[i].DependsOn = names
	}
}
