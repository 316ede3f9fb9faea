package firewall

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables"
)

// readLegacy returns the filters of the legacy iptables.
func readLegacy() ([]*filter, error) {
	lines, err := nftables.LegacyRules()
	if err != nil {
		return nil, err
	}
	nat, err := nftables.SaveLegacy("nat")
	return append(parseLegacy(lines, input, forward, output), parseLegacy(nat, prerouting)...), err
}

// parseLegacy returns the filters of a table at some hooks.
func parseLegacy(lines nftables.SavedRules, hooks ...hook) (out []*filter) {
	chains, policies := map[string][]rule{}, map[string]string{}
	for _, line := range lines {
		switch words := nftables.RuleWords(line); {
		case len(words) >= 2 && strings.HasPrefix(line, ":"):
			policies[words[0][1:]] = words[1]
		case len(words) >= 2 && words[0] == "-A":
			chains[words[1]] = append(chains[words[1]], func(p *packet) (truth, verdict) { return p.evaluateLegacy(words[2:], policies) })
		}
	}
	program := legacyIptables
	if policies[ufwChain] != "" {
		program = ufw
	} else if policies["INPUT_ZONES"] != "" {
		program = firewalld
	}
	for _, h := range hooks {
		f := &filter{program: program, name: string(h), hook: h, policyDrop: policies[string(h)] == "DROP",
			rules: func(chain string) []rule { return chains[chain] }, opened: h != output && nftables.OpensLegacy(lines, string(h))}
		f.place = lines.Place(f.name)
		for _, line := range lines {
			if strings.HasPrefix(line, "-A "+f.name+" ") && strings.Contains(line, `"`+nftables.CommentPrefix) {
				f.comments = append(f.comments, line)
			}
		}
		out = append(out, f)
	}
	return out
}

// evaluateLegacy evaluates the words of a rule. The keys of chains are the names of all chains.
func (p *packet) evaluateLegacy(words []string, chains map[string]string) (truth, verdict) {
	matches := yes
	for i := 0; i+1 < len(words); i++ {
		switch option, arg := words[i], words[i+1]; {
		case option == "-g":
			return matches, verdict{goTo, arg}
		case option == "-j" && chains[arg] != "":
			return matches, verdict{jump, arg}
		case option == "-j":
			return matches, targetVerdict(arg)
		case strings.HasPrefix(option, "-"):
			matches = min(matches, p.option(option, arg).invertedIf(i > 0 && words[i-1] == "!"))
		}
	}
	return matches, verdict{}
}

// option evaluates an option of iptables.
func (p *packet) option(name, arg string) truth {
	list := strings.Split(arg, ",")
	switch name {
	case "-m":
		if slices.Contains([]string{"tcp", "udp", "multiport", "conntrack", "state", "comment", "addrtype"}, arg) { // their options decide
			return yes
		}
	case "--comment":
		return yes
	case "-i", "-o":
		link := map[string]string{"-i": p.in, "-o": p.out}[name]
		prefix, wildcard := strings.CutSuffix(arg, "+")
		return truthOf(link == arg || wildcard && strings.HasPrefix(link, prefix))
	case "-s", "-d":
		address := map[string]netip.Addr{"-s": p.from, "-d": p.to}[name]
		if network, err := netip.ParsePrefix(arg); err == nil && address.IsValid() {
			return truthOf(network.Contains(address))
		}
	case "--dst-type":
		if p.hook == prerouting {
			return truthOf(slices.Contains(list, "LOCAL"))
		}
	case "-p":
		return truthOf(arg == map[byte]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp"}[p.protocol] || arg == strconv.Itoa(int(p.protocol)))
	case "--sport", "--sports":
		return inPorts(p.sourcePort(), list)
	case "--dport", "--dports":
		return inPorts(p.port, list)
	case "--state", "--ctstate":
		if p.untracked {
			return truthOf(slices.Contains(list, "UNTRACKED"))
		}
		return truthOf(slices.Contains(list, map[bool]string{false: "NEW", true: "ESTABLISHED"}[p.established]) || p.dnat && slices.Contains(list, "DNAT"))
	}
	return maybe
}

// inPorts reports whether a port is in a list like 80, 7072:7073.
func inPorts(port int, list []string) (found truth) {
	for _, item := range list {
		ends := strings.Split(item, ":")
		low, err := strconv.Atoi(ends[0])
		high, err2 := strconv.Atoi(ends[len(ends)-1])
		if err != nil || err2 != nil {
			return maybe
		}
		found = max(found, inRange(port, low, high))
	}
	return found
}
