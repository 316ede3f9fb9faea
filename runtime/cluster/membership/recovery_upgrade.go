package membership

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// withoutUpgradeTurns makes an upgrade in a backup ask each node anew. The nodes may have gone back since. With their
// old orders they would all restart at once, and with their old answers the upgrade could be confirmed.
func withoutUpgradeTurns(all []meta.Object) []meta.Object {
	all = slices.Clone(all)
	for i, o := range all {
		n, ok := o.(*v1.Node)
		if !ok || n.Status.UpgradeOrder.Step != v1.UpgradeTry || v1.UpgradeStateOf(n) == v1.UpgradeFailed {
			continue
		}
		n = meta.CloneOf(n)
		n.Status.UpgradeOrder.Step = v1.UpgradeFetch
		n.Status.Upgrade = v1.UpgradeReport{}
		all[i] = n
	}
	return all
}
