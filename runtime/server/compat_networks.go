package server

import (
	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/compat"
	"warren.io/warren/runtime/store"
)

// keepNetworks keeps the defaults that an older client has filled in from renumbering the cluster.
func keepNetworks(release string, op store.Op) store.Op {
	if !meta.Supports(release, "Since 0.2.2.") {
		op.Object = compat.WithoutDefaultNetworks(op.Object)
	}
	return op
}
