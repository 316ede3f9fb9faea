package firewall

import (
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/netif"
)

// remedy returns a command that makes a filter accept a flow, and no more than the program at hand has to.
// The filter drops the flow at the given index.
func (n Node) remedy(filter *filter, f flow, at int) string {
	protocol := map[byte]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp"}[f.protocol]
	ports := func(separator string) string {
		if f.ports[0] == f.ports[1] {
			return fmt.Sprint(f.ports[0])
		}
		return fmt.Sprint(f.ports[0], separator, f.ports[1])
	}
	switch {
	case filter.program == firewalld && f.link != "":
		// Not the task network: other machines may have its addresses, and it may change.
		links := "--add-interface=" + n.Bridge
		for _, prefix := range netif.TunnelPrefixes {
			links += " --add-interface=" + prefix + n.Instance
		}
		return "firewall-cmd --permanent --zone=trusted " + links + " && firewall-cmd --reload"
	case filter.program == firewalld && f.hook == input:
		return fmt.Sprintf("firewall-cmd --permanent --add-port=%s/%s && firewall-cmd --reload", ports("-"), protocol)
	case filter.program == firewalld:
		return fmt.Sprintf("firewall-cmd --list-all-policies   # allow %s port %s in the policy for outgoing traffic", protocol, ports("-"))
	case filter.program == plainNftables:
		return n.nftRemedy(filter, f, at, protocol, ports("-"))
	case f.link != "": // Warren's own rule is there, or the chain accepts by default
		program := plainIptables
		if filter.table == "" {
			program = legacyIptables
		}
		return fmt.Sprintf("%s -S   # delete the rule that drops it, in or below the chain %s; one that drops everything must come last", program, filter.name)
	}
	var network string // inside the tunnels
	if f.traffic == v1.TrafficImages {
		network = n.Tasks.String()
	}
	switch {
	case filter.program == ufw && network != "":
		return fmt.Sprintf("ufw allow out to %s port %s proto %s", network, ports(":"), protocol)
	case filter.program == ufw && f.hook == output:
		return fmt.Sprintf("ufw allow out %s/%s", ports(":"), protocol)
	case filter.program == ufw:
		return fmt.Sprintf("ufw allow %s/%s", ports(":"), protocol)
	case network != "":
		network = " -d " + network
	}
	return fmt.Sprintf("%s -I %s%s -p %s --dport %s -j ACCEPT   # and save the rule", filter.program, filter.name, network, protocol, ports(":"))
}

// plainName matches names that need no quotes. The others could end the quotes of the command, which someone will paste into a shell.
var plainName = regexp.MustCompile(`^[a-zA-Z_.][a-zA-Z0-9_./-]*$`)

func (n Node) nftRemedy(filter *filter, f flow, at int, protocol, ports string) string {
	var rules []string
	onTunnels := func(direction, match string) {
		for _, prefix := range netif.TunnelPrefixes {
			rules = append(rules, strings.TrimSpace(fmt.Sprintf(`%s "%s*" %s`, direction, prefix, match)))
		}
	}
	port := protocol + " dport " + ports
	switch {
	case f.hook == forward: // also for the tunnels of a node that is still alone
		rules = append(rules, fmt.Sprintf("iifname %q", n.Bridge), fmt.Sprintf("oifname %q ct status dnat", n.Bridge),
			fmt.Sprintf("oifname %q ct state established,related", n.Bridge))
		onTunnels("iifname", "")
		onTunnels("oifname", "ct status dnat")
	case f.traffic == v1.TrafficNames:
		rules = append(rules, fmt.Sprintf("iifname %q meta l4proto { tcp, udp } th dport %s", n.Bridge, ports))
	case f.traffic == v1.TrafficImages && f.hook == input:
		onTunnels("iifname", port)
		onTunnels("iifname", "ip protocol icmp") // by which nodes test their paths
	case f.traffic == v1.TrafficImages:
		onTunnels("oifname", port)
	default:
		rules = append(rules, port)
	}
	if !plainName.MatchString(filter.table) || !plainName.MatchString(filter.name) {
		return "# add to that chain: " + strings.Join(rules, " accept; ") + " accept"
	}
	// The owner's earlier rules, such as a ban of one address, have to stay ahead.
	chain := filter.family + " " + filter.table + " " + filter.name
	command, save := "add rule "+chain, "and add that to /etc/nftables.conf"
	if at < len(filter.handles) {
		command = fmt.Sprintf("insert rule %s position %d", chain, filter.handles[at])
		save = "and put these rules at the same place in /etc/nftables.conf"
	}
	for i, r := range rules {
		rules[i] = command + " " + r + " accept"
	}
	return "nft '" + strings.Join(rules, "; ") + "'   # " + save
}
