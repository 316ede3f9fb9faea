package secrets

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// orderLogins returns the Secrets that a node needs for the images that it downloads ahead of its tasks.
func orderLogins(n *v1.Node) (all []v1.Source) {
	for _, order := range n.Status.ImageOrders {
		if order.Credentials != "" {
			all = append(all, v1.Source{Kind: v1.SecretKind.Name, Name: order.Credentials})
		}
	}
	return all
}

// sameLogins reports whether two states of a node need and take the same logins for registries.
func sameLogins(a, b *v1.Node) bool {
	sameOrders := slices.Equal(orderLogins(a), orderLogins(b)) && slices.Equal(orderedImages(a), orderedImages(b))
	return sameOrders && slices.Equal(a.Status.Settings.Locked, b.Status.Settings.Locked)
}

// orderedImages returns the images that the leader has told a node to download.
func orderedImages(n *v1.Node) (all []string) {
	for _, order := range n.Status.ImageOrders {
		all = append(all, order.Image)
	}
	if image := n.Status.UpgradeOrder.Image; image != "" {
		all = append(all, image)
	}
	return all
}

// downloadingNodes returns the nodes that download with a Secret.
func downloadingNodes(s *control.Snapshot, key meta.Key) []string {
	login := v1.Source{Kind: key.Kind, Name: key.Name}
	return trigger.Names(s, v1.NodeKind, func(n *v1.Node) bool { return slices.Contains(orderLogins(n), login) })
}
