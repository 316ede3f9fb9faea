package compat

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// WithoutDefaultNetworks returns a Cluster without the networks that have their default value, and any other object as
// it is. Releases before 0.2.2 fill the defaults in when they read a manifest, so nobody may have asked for them.
func WithoutDefaultNetworks(o meta.Object) meta.Object {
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
