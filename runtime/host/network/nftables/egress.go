// Package nftables manages Warren's packet rules: the table "ip warren", and marked accept rules in iptables chains that drop by default. It works in
// the network namespace of the calling process.
//
// Every function compares the rules with those in the kernel first, so that asking for the same rules again changes nothing.
package nftables

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/isolation"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// TableName is the name of our table, of the family ip.
const TableName = "warren"

const egressChain = "egress"

// Egress configures outbound NAT for tasks.
type Egress struct {
	Subnet netip.Prefix // of the tasks, IPv4
	Bridge string       // name of their bridge; packets that stay on it keep their source address
	// Tunnels are the name prefixes of the links to other nodes, whose tasks see the source address, too. The links are used and not the destination,
	// since the machine may be in another network with the same addresses.
	Tunnels []string
}

// Apply sets the rules: packets of the subnet that leave by any link but the bridge or a tunnel get the address of that link, and forwarding from and
// to the bridge is accepted where iptables drops by default.
func (e Egress) Apply() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if err := e.setMasquerade(c); err != nil {
		return fmt.Errorf("set outbound NAT for %s: %w", e.Subnet, err)
	}
	if err := acceptForward(c, e.Bridge); err != nil {
		return fmt.Errorf("accept forwarding of %s: %w", e.Bridge, err)
	}
	return nil
}

func (e Egress) setMasquerade(c *nftables.Conn) error {
	if !e.Subnet.IsValid() || !e.Subnet.Addr().Is4() {
		return fmt.Errorf("subnet %s is not IPv4", e.Subnet)
	}
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}
	chain := &nftables.Chain{Name: egressChain, Table: table, Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource}
	comment := fmt.Sprintf("outbound %s not on %s nor %s", e.Subnet.Masked(), e.Bridge, strings.Join(e.Tunnels, ", "))
	if rules, err := c.GetRules(table, chain); err == nil && len(rules) == 1 && commentOf(rules[0]) == comment {
		return nil
	}
	c.AddTable(table)
	c.AddChain(chain)
	c.FlushChain(chain)
	c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: e.masquerade(),
		UserData: userdata.AppendString(nil, userdata.TypeComment, comment)})
	return c.Flush()
}

// masquerade returns: ip saddr SUBNET oifname != BRIDGE oifname != TUNNEL* ... masquerade.
func (e Egress) masquerade() []expr.Any {
	rule := nft.InNetwork(nft.Source, e.Subnet, expr.CmpOpEq)
	for _, name := range append([][]byte{nft.InterfaceName(e.Bridge)}, namePrefixes(e.Tunnels)...) {
		rule = append(rule, &expr.Meta{Key: expr.MetaKeyOIFNAME, Register: 1}, &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: name})
	}
	return append(rule, &expr.Masq{})
}

func namePrefixes(names []string) (out [][]byte) {
	for _, n := range names {
		out = append(out, []byte(n))
	}
	return out
}

// Remove deletes our tables, and our rules in other chains. It is no error if there are none.
func Remove() error {
	if err := errors.Join(loadbalancer.Remove(), isolation.Remove(), nft.RemoveReentry()); err != nil {
		return err
	}
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if err := errors.Join(removeForward(c, nftables.TableFamilyIPv4), removeLegacy()); err != nil {
		return fmt.Errorf("remove forward rules: %w", err)
	}
	c.DelTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName})
	if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete table %s: %w", TableName, err)
	}
	return nil
}
