package tasks

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// exposedPorts returns status.exposedPorts of a task. Without a grant no proxy needs them.
func exposedPorts(tx *control.Tx, t *v1.Task, s *host.State) []string {
	known := t.Status.ExposedPorts
	if s != nil && len(s.ExposedPorts) > 0 {
		known = s.ExposedPorts
	}
	if len(known) == 0 {
		return nil
	}
	if cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName); !ok || len(cluster.Spec.DockerAccess) == 0 {
		return nil
	}
	return known
}
