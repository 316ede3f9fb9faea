package vip

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// ReasonBypassesFirewall is the reason of the event that names the ports which an upgrade has left open.
const ReasonBypassesFirewall = "BypassesFirewall"

// firewall returns spec.firewall of a VIP. Ports that were published without that record stay open, since their clients may
// have no rule in any firewall. The record keeps a port that the service gives up, which a rollback may bring back.
func firewall(tx *control.Tx, had, want *v1.VIPSpec) *v1.VIPFirewall {
	if had.Firewall != nil {
		return had.Firewall
	}
	earlier := exposed(had)
	if len(earlier)+len(exposed(want)) == 0 || v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureFirewalls) != nil {
		return nil
	}
	return &v1.VIPFirewall{Earlier: earlier}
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
			"to end that, write bypass-firewall: none in /etc/warren/config.yaml of each node", v1.DescribePorts(want.Firewall.Earlier))
	}
}
