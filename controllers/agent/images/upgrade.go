package images

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// releaseImages returns the images to keep for an Upgrade or a node, which may be nil. Managers keep the release for
// nodes that return or join. A worker sees only its own order.
func releaseImages(o meta.Object) []string {
	switch o := o.(type) {
	case *v1.Upgrade:
		return []string{o.Spec.EffectiveImage()}
	case *v1.Node:
		if image := o.Status.UpgradeOrder.Image; image != "" {
			return []string{image}
		}
	}
	return nil
}
