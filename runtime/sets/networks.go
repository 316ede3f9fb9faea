package sets

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// omitNetworks replaces a Cluster by one that keeps the present networks. A rollback must not restart every task, and
// return to networks that were left for a reason.
func omitNetworks(objects []meta.Object) {
	for i, o := range objects {
		if c, ok := o.(*v1.Cluster); ok {
			c = meta.CloneOf(c)
			c.Spec.TaskNetwork, c.Spec.ServiceNetwork = "", ""
			objects[i] = c
		}
	}
}
