package isolation

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// hasRulesOf reports whether two policies differ in their groups and members only.
func (w policy) hasRulesOf(old *policy) bool {
	sameNetworks := w.network == old.network && w.services == old.services && w.subnet == old.subnet
	return len(w.members) > 0 && len(old.members) > 0 && sameNetworks && w.mac == old.mac
}

// update changes what differs from old, in one transaction. Every start of a task waits for that, and the
// connections of others must not notice it.
func (w policy) update(old *policy) error {
	c, err := nftables.New(nft.LargeBuffers)
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if err := w.queueChanges(c, old); err != nil {
		return err
	}
	return c.Flush()
}

// queueChanges adds the sets of new networks and the chains of new groups, changes the elements, and deletes what is no longer used.
func (w policy) queueChanges(c *nftables.Conn, old *policy) (err error) {
	change := func(set *nftables.Set, was, is []netip.Addr) {
		err = errors.Join(err, nft.Change(c.SetDeleteElements, set, keysOf(without(was, is))), nft.Change(c.SetAddElements, set, keysOf(without(is, was))))
	}
	was, is := old.networks(), w.networks()
	for name, addresses := range is {
		if _, ok := was[name]; !ok {
			err = errors.Join(err, c.AddSet(networkSet(name), nil))
		}
		change(networkSet(name), was[name], addresses)
	}
	for name, networks := range w.groups {
		if old.groups[name] == nil {
			addGroup(c, name, networks)
		}
	}
	change(membersSet(), slices.Collect(maps.Keys(old.members)), slices.Collect(maps.Keys(w.members)))
	change(apartSet(), old.restricted, w.restricted)
	change(exposedSet(), old.exposed, w.exposed)
	joined := w.membersNotIn(old)
	jumps := keysOf(joined)
	for i, a := range joined {
		jumps[i].VerdictData = &expr.Verdict{Kind: expr.VerdictJump, Chain: w.members[a]}
	}
	err = errors.Join(err, nft.Change(c.SetDeleteElements, groupsMap(), keysOf(old.membersNotIn(&w))), nft.Change(c.SetAddElements, groupsMap(), jumps))
	for name := range old.groups {
		if chain := (&nftables.Chain{Name: name, Table: ipTable}); w.groups[name] == nil {
			c.FlushChain(chain)
			c.DelChain(chain)
		}
	}
	for name := range was {
		if _, ok := is[name]; !ok {
			c.DelSet(networkSet(name))
		}
	}
	return errors.Join(err, w.ports().queueChanges(c, old.ports()), w.sources.queueChanges(c, old.sources))
}

// networks returns the addresses on each network of the groups.
func (w policy) networks() map[string][]netip.Addr {
	out := map[string][]netip.Addr{}
	for _, names := range w.groups {
		for _, n := range names {
			out[n] = nil
		}
	}
	for a, group := range w.members {
		for _, n := range w.groups[group] {
			out[n] = append(out[n], a)
		}
	}
	return out
}

// membersNotIn returns the addresses that are not in the same group in another policy.
func (w policy) membersNotIn(other *policy) (out []netip.Addr) {
	for a, group := range w.members {
		if other.members[a] != group {
			out = append(out, a)
		}
	}
	return out
}

// without returns the addresses of all that are not among others.
func without(all, others []netip.Addr) []netip.Addr {
	there := make(map[netip.Addr]bool, len(others))
	for _, a := range others {
		there[a] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return there[a] })
}

func keysOf(all []netip.Addr) []nftables.SetElement {
	out := make([]nftables.SetElement, len(all))
	for i, a := range all {
		out[i].Key = a.AsSlice()
	}
	return out
}
