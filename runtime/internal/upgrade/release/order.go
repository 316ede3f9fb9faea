package release

import v1 "warren.io/warren/apis/v1"

// IsOrdered reports whether a node was told to upgrade with an image, which is given by its full name or its digest.
func IsOrdered(n *v1.Node, image string) bool {
	ordered := n.Status.UpgradeOrder.Image
	if digest := v1.ImageDigest(ordered); digest != "" {
		return digest == image
	}
	return ordered != "" && v1.ImageName(ordered) == v1.ImageName(image)
}
