package sets

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// withoutNetworks returns the objects with a Cluster that keeps the present networks. Neither a rollback nor the
// correction of drift may restart every task, and return to networks that were left for a reason.
func withoutNetworks(objects []meta.Object) []meta.Object {
	objects = slices.Clone(objects)
	for i, o := range objects {
		if c, ok := o.(*v1.Cluster); ok {
			c = meta.CloneOf(c)
			c.Spec.TaskNetwork, c.Spec.ServiceNetwork = "", ""
			objects[i] = c
		}
	}
	return objects
}
