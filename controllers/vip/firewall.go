package vip

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// ReasonBypassesFirewall is the reason of the event that names the ports which an upgrade has left open.
const ReasonBypassesFirewall = "BypassesFirewall"

// firewall returns spec.firewall of a VIP. Ports that were published without that record stay open for as long as they are
// published, since their clients may have no rule in any firewall.
func firewall(tx *control.Tx, had, want *v1.VIPSpec) *v1.VIPFirewall {
	ports := exposed(want)
	if len(ports) == 0 || had.Firewall == nil && v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureFirewalls) != nil {
		return nil
	}
	earlier := exposed(had)
	if had.Firewall != nil {
		earlier = had.Firewall.Earlier
	}
	out := &v1.VIPFirewall{}
	for _, p := range ports {
		for _, old := range earlier {
			both := p
			both.First, both.Last = max(p.First, old.First), min(p.Last, old.Last)
			isListed := slices.ContainsFunc(out.Earlier, func(r v1.PortRange) bool { return r.Covers(both) })
			if both.First <= both.Last && old.Covers(both) && !isListed {
				out.Earlier = append(out.Earlier, both)
			}
		}
	}
	return out
}

func exposed(v *v1.VIPSpec) (all []v1.PortRange) {
	for _, p := range v.Published() {
		if p.Range().IsExposed() {
			all = append(all, p.Range())
		}
	}
	return all
}

// announceEarlierPorts names them in the commit that records them.
func announceEarlierPorts(tx *control.Tx, svc *v1.Service, had, want *v1.VIPSpec) {
	if had.Firewall == nil && want.Firewall != nil && len(want.Firewall.Earlier) > 0 {
		tx.Warn(svc, ReasonBypassesFirewall, "open as before the upgrade, whatever the firewalls of the nodes say: %s; "+
			"to end that, set bypass-firewall: none on the nodes", v1.DescribePorts(want.Firewall.Earlier))
	}
}
