package loadbalancer

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// ReasonKernelLacks is the reason of an event: services are not reachable on this machine because of its kernel.
const ReasonKernelLacks = "KernelLacks"

// feature is a part of the kernel that the rules need.
type feature struct {
	name string // its module, or the version that introduced it
	hook *nftables.ChainHook
	kind nftables.ChainType
	rule []expr.Any
}

// features returns the features in an order in which none needs a later one.
func features() []feature {
	arriving, leaving, passing := nftables.ChainHookPrerouting, nftables.ChainHookPostrouting, nftables.ChainHookForward
	nat, filter := nftables.ChainTypeNAT, nftables.ChainTypeFilter
	return []feature{
		{"nf_tables", passing, filter, returnVerdict()},
		{"nft_ct", passing, filter, isDNAT()},
		{"nft_fib_ipv4", arriving, filter, toLocal()},
		{"nft_numgen", passing, filter, randomSlot(smallTable)},
		{"nft_hash", passing, filter, hashSlot(largeTable)},
		{"nft_reject_ipv4", passing, filter, []expr.Any{nft.Unreachable}},
		{"nft_chain_nat", arriving, nat, returnVerdict()},
		{"nft_nat", arriving, nat, []expr.Any{immediate(reg0, 1), &expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg0}}},
		{"nft_redir", arriving, nat, redirect()},
		{"nft_masq", leaving, nat, masquerade()},
		{"reject in prerouting (Linux 5.9)", arriving, nat, []expr.Any{nft.Unreachable}},
	}
}

// CheckKernel returns an error with the names of missing features if the kernel does not have everything that services need. It tries each feature in
// a table of its own, in a rule that never matches, and removes that.
func CheckKernel() error { return check(features()) }

func check(all []feature) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if tryFeatures(c, all...) == nil {
		return nil
	}
	var lacks []string
	for _, n := range all {
		switch err := tryFeatures(c, n); {
		case errors.Is(err, unix.EPERM):
			return fmt.Errorf("probe nftables: %w", err)
		case err != nil:
			lacks = append(lacks, n.name)
		}
	}
	if len(lacks) == 0 {
		return nil
	}
	return fmt.Errorf("the kernel, Linux %s, lacks %s; `warrenctl help networking` lists what services need", release(), strings.Join(lacks, ", "))
}

// tryFeatures returns an error if the kernel does not have these features.
func tryFeatures(c *nftables.Conn, all ...feature) error {
	t := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName + "-check"}
	never := []expr.Any{immediate(reg0, 0), &expr.Cmp{Op: notEqual, Register: reg0, Data: make([]byte, 4)}}
	c.AddTable(t)
	c.DelTable(t) // if an earlier process was killed here
	c.AddTable(t)
	for i, n := range all {
		chain := c.AddChain(&nftables.Chain{Name: "try-" + strconv.Itoa(i), Table: t, Type: n.kind, Hooknum: n.hook, Priority: nftables.ChainPriorityFilter})
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: join(never, n.rule)})
	}
	if err := c.Flush(); err != nil {
		return err
	}
	c.DelTable(t)
	return c.Flush()
}

func release() string {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return "?"
	}
	return unix.ByteSliceToString(u.Release[:])
}
