package release

import (
	"errors"

	v1 "warren.io/warren/apis/v1"
)

// ErrNotImported begins the refusal of a release that is not in the cluster yet.
var ErrNotImported = errors.New("no ready node has image")

// ReasonNotImported stands for ErrNotImported in the report of a node.
const ReasonNotImported = "NotImported"

// AwaitsImport reports whether a node has refused its order with ErrNotImported.
func AwaitsImport(n *v1.Node) bool {
	return v1.UpgradeStateOf(n) == v1.UpgradeRefused && n.Status.Upgrade.Reason == ReasonNotImported
}

// IsOrdered reports whether a node was told to upgrade with an image, which is given by its full name or its digest.
func IsOrdered(n *v1.Node, image string) bool {
	ordered := n.Status.UpgradeOrder.Image
	if digest := v1.ImageDigest(ordered); digest != "" {
		return digest == image
	}
	return ordered != "" && v1.ImageName(ordered) == v1.ImageName(image)
}
