package network

// releasedRuleFor returns the rule by which release 0.2.3 exempts the addresses in use from a refusal. After a
// downgrade, that release removes our wider rule before it adds its own, and would refuse packets in between.
//
// The two need different priorities: the kernel takes a wider rule for a duplicate of a narrower one.
func releasedRuleFor(refusal rule) rule {
	r := routedByMain(refusal.to)
	r.priority, r.link, r.from = releasedPriority, refusal.link, refusal.from
	return r
}
