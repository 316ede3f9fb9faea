package manifest

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// withoutDefaultNetworks returns a Cluster without the networks that have their default value, and any other object as
// it is. Releases before 0.2.2 have filled the defaults in, so nobody may have asked for them, and neither a bundle nor
// a revision of a set says which release has made it.
func withoutDefaultNetworks(o meta.Object) meta.Object {
	c, ok := o.(*v1.Cluster)
	if !ok {
		return o
	}
	c = meta.CloneOf(c)
	if c.Spec.TaskNetwork == v1.DefaultTaskNetwork {
		c.Spec.TaskNetwork = ""
	}
	if c.Spec.ServiceNetwork == v1.DefaultServiceNetwork {
		c.Spec.ServiceNetwork = ""
	}
	return c
}
