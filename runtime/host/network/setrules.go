package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

// rule is one of our routing rules, as a comparable value.
type rule struct {
	priority int
	link     string // by which the packet has arrived
	from, to netip.Prefix
	mark     uint32 // OutsideMark, a SourceMark, or 0 for all packets without OutsideMark
	table    int    // 0 makes the destination unreachable
	minBits  int    // routes with a shorter prefix do not count
}

func ruleOf(r netlink.Rule) rule {
	return rule{
		priority: r.Priority, link: r.IifName, from: netif.Prefix(r.Src), to: netif.Prefix(r.Dst),
		mark: r.Mark, table: r.Table, minBits: r.SuppressPrefixlen + 1,
	}
}

func (r rule) netlink() *netlink.Rule {
	out := netlink.NewRule()
	out.Family, out.Protocol, out.Priority = netlink.FAMILY_V4, protocol, r.priority
	out.IifName, out.Table, out.SuppressPrefixlen = r.link, r.table, r.minBits-1
	out.Mark, out.Mask = r.mark, new(uint32(nftables.OutsideMark))
	if r.mark&nftables.SourceMask != 0 {
		out.Mask = new(uint32(nftables.SourceMask))
	}
	if r.from.IsValid() {
		out.Src = netif.IPNet(r.from)
	}
	if r.to.IsValid() {
		out.Dst = netif.IPNet(r.to)
	}
	if r.table == 0 {
		out.Type = unix.FR_ACT_UNREACHABLE
	}
	return out
}

// listRules returns none if the kernel has no policy routing.
func listRules(h *netlink.Handle) ([]netlink.Rule, error) {
	all, err := netif.List(func() ([]netlink.Rule, error) { return h.RuleList(netlink.FAMILY_V4) })
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EAFNOSUPPORT) {
		return nil, nil
	}
	return all, err
}

// setRules replaces our routing rules. New ones come before old ones go, so that no packet finds a gap.
func (n *Network) setRules(m *machine, want []rule) error {
	var have []rule
	for _, r := range m.rules {
		if r.Protocol == protocol {
			have = append(have, ruleOf(r))
		}
	}
	// Rules that have run out of priorities share 0, where they apply in the order in which they were added.
	isCrowded := func(r rule) bool { return r.priority == 0 }
	if slices.ContainsFunc(rulesMissingIn(have, want), isCrowded) {
		others := slices.DeleteFunc(slices.Clone(have), isCrowded)
		if err := n.removeRules(rulesMissingIn(others, have)); err != nil {
			return err
		}
		have = others
	}
	for _, r := range rulesMissingIn(have, want) {
		if err := n.links.RuleAdd(r.netlink()); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add routing rule %d: %w", r.priority, err)
		}
	}
	return n.removeRules(rulesMissingIn(want, have))
}

// removeRules begins with the last priority, so that no rule refuses what an earlier one has routed until now.
func (n *Network) removeRules(rules []rule) error {
	slices.SortStableFunc(rules, func(a, b rule) int { return cmp.Compare(b.priority, a.priority) })
	for _, r := range rules {
		if err := netif.IgnoreGone(n.links.RuleDel(r.netlink())); err != nil {
			return fmt.Errorf("remove routing rule %d: %w", r.priority, err)
		}
	}
	return nil
}

func rulesMissingIn(list, rules []rule) []rule {
	return slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return slices.Contains(list, r) })
}
