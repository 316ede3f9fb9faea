package manifest

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// upgrade finds the changes of the Upgrade that take nodes back, and those that only seem to.
func (c *checker) upgrade() {
	step, ok := c.byKey[meta.Key{Kind: v1.UpgradeKind.Name, Name: v1.UpgradeName}]
	if !ok || step.Action == Unchanged {
		return
	}
	from, existed := step.From.(*v1.Upgrade)
	to, exists := step.To.(*v1.Upgrade)
	if existed && exists && from.Spec.Version == to.Spec.Version {
		return
	}
	isConfirmed := existed && from.Status.Phase == v1.UpgradeConfirmed
	var back, staying []string
	for _, o := range c.before(v1.NodeKind) {
		n, name := o.(*v1.Node), o.Meta().Name
		fallback := n.Status.FallbackVersion
		isOlder := exists && meta.IsOlder(to.Spec.Version, n.Status.Version)
		switch {
		case fallback == "" && (isOlder || !exists && isConfirmed):
			staying = append(staying, name)
		case fallback != "" && (!exists || isOlder || fallback == to.Spec.Version):
			back = append(back, name)
		}
	}
	report := func(reason FindingReason, nodes []string, message string) {
		if len(nodes) > 0 {
			c.add(reason, step.Key, "%s: %s", message, Enumerate(nodes))
		}
	}
	report(UpgradeUndone, back, "the upgrade is not confirmed, so these nodes go back")
	report(VersionKept, staying, "only an unconfirmed upgrade can be taken back, so these nodes keep their version")
}
