package nftables

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// Docker, ufw and other programs make the chains FORWARD and INPUT of iptables drop by default, which would cut off our tasks. Accept rules in our
// own table cannot help, because a packet must pass every chain of the hook. So ours go into those two, where PlaceInChain says.
// Each is for one of our links. Other chains belong to the administrator; package firewall reports what they drop.

// CommentPrefix begins the comments of our rules in chains of iptables.
const CommentPrefix = commentPrefix

// rule accepts packets that arrive by a link, or leave by it.
type rule struct {
	comment  string // identifies it, with the protocol
	link     string
	leaving  bool
	protocol string // tcp, udp or icmp; "": any
	port     uint16 // of the destination; 0: any
}

// acceptForward accepts what is forwarded from and to a link.
func acceptForward(c *nftables.Conn, link string) error {
	return accept(c, "FORWARD", forwardRules(link)...)
}

func forwardRules(link string) []rule {
	return []rule{{comment: "from " + link, link: link}, {comment: "to " + link, link: link, leaving: true}}
}

// AcceptDNS accepts the DNS queries of the tasks on a bridge, and nothing else, if iptables' INPUT chain drops by default.
func AcceptDNS(bridge string) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	comment := "names for " + bridge
	if err := accept(c, "INPUT", rule{comment, bridge, false, "udp", 53}, rule{comment, bridge, false, "tcp", 53}); err != nil {
		return fmt.Errorf("accept DNS from %s: %w", bridge, err)
	}
	return nil
}

// accepting orders the changes for the bridge and for the tunnels, each of which may move the rules of the other.
var accepting sync.Mutex

// accept adds rules to a chain of both kinds of iptables, if that drops by default. In any case it moves all our rules
// there to their place: the owner may have appended a rule.
func accept(c *nftables.Conn, name string, rules ...rule) error {
	accepting.Lock()
	defer accepting.Unlock()
	if err := acceptIn(c, nftables.TableFamilyIPv4, name, rules); err != nil {
		return err
	}
	return acceptLegacy(name, rules)
}

func acceptIn(c *nftables.Conn, family nftables.TableFamily, name string, rules []rule) error {
	chains, err := c.ListChainsOfTableFamily(family)
	if err != nil {
		return fmt.Errorf("list chains: %w", err)
	}
	for _, chain := range chains {
		if chain.Name != name || !isIptables(chain) {
			continue
		}
		err := arrange(c, chain, rules)
		if errors.Is(err, unix.ENOENT) { // a firewall that is reloading has deleted a rule meanwhile
			err = arrange(c, chain, rules)
		}
		return err
	}
	return nil
}

// Opens reports whether Warren adds its rules to a chain: it is one of iptables, and drops by its policy or by a rule for all packets.
func Opens(c *nftables.Conn, chain *nftables.Chain) bool {
	return isIptables(chain) && chain.Hooknum != nil && chainDrops(c, chain)
}

// arrange does the work of accept in one transaction.
func arrange(c *nftables.Conn, chain *nftables.Chain, rules []rule) error {
	opens := Opens(c, chain)
	have, err := c.GetRules(chain.Table, chain)
	if err != nil && opens {
		return fmt.Errorf("read chain %s: %w", chain.Name, err)
	}
	ours := slices.DeleteFunc(slices.Clone(have), func(r *nftables.Rule) bool { return !isOurs(r) })
	if opens {
		ours = including(ours, rules)
	}
	place := PlaceInChain(c, chain, have)
	if hasPrefix(have[place:], ours) {
		return nil
	}
	if err := deleteOurs(c, have); err != nil {
		return err
	}
	for _, r := range slices.Backward(ours) {
		moved := &nftables.Rule{Table: chain.Table, Chain: chain, Exprs: r.Exprs, UserData: r.UserData}
		if place == 0 {
			c.InsertRule(moved)
		} else {
			moved.Position = have[place-1].Handle
			c.AddRule(moved)
		}
	}
	return c.Flush()
}

// including returns our rules with exactly one of each wanted rule.
func including(ours []*nftables.Rule, wanted []rule) []*nftables.Rule {
	out := slices.DeleteFunc(slices.Clone(ours), func(old *nftables.Rule) bool {
		return slices.ContainsFunc(wanted, func(r rule) bool { return commentOf(old) == CommentPrefix+r.comment })
	})
	if len(out)+len(wanted) == len(ours) {
		return ours
	}
	for _, r := range wanted {
		comment := userdata.AppendString(nil, userdata.TypeComment, CommentPrefix+r.comment)
		out = append(out, &nftables.Rule{Exprs: r.expressions(), UserData: comment})
	}
	return out
}

func hasPrefix[T comparable](all, prefix []T) bool {
	return len(all) >= len(prefix) && slices.Equal(all[:len(prefix)], prefix)
}

// expressions are as iptables writes them, since older versions cannot list any other form, nor a rule without a counter.
func (r rule) expressions() []expr.Any {
	out := nft.Interface(expr.MetaKeyIIFNAME, r.link, expr.CmpOpEq)
	if r.leaving {
		out = nft.Interface(expr.MetaKeyOIFNAME, r.link, expr.CmpOpEq)
	}
	if number, ok := map[string]byte{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "icmp": unix.IPPROTO_ICMP}[r.protocol]; ok {
		out = append(out, &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 9, Len: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{number}})
	}
	switch from, to := [2]uint16{0, 65535}, [2]uint16{r.port, r.port}; r.protocol {
	case "tcp":
		out = append(out, &expr.Match{Name: "tcp", Info: &xt.Tcp{SrcPorts: from, DstPorts: to}})
	case "udp":
		out = append(out, &expr.Match{Name: "udp", Info: &xt.Udp{SrcPorts: from, DstPorts: to}})
	}
	return append(out, &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept})
}

// arguments returns the rule for the legacy iptables-restore, and its quoted comment there.
func (r rule) arguments() (args []string, comment string) {
	args, comment = []string{"-i", r.link}, CommentPrefix+r.comment
	if r.leaving {
		args[0] = "-o"
	}
	if r.protocol != "" {
		args, comment = append(args, "-p", r.protocol), comment+", "+r.protocol
	}
	if r.port != 0 {
		args = append(args, "--dport", strconv.Itoa(int(r.port)))
	}
	comment = strconv.Quote(comment)
	return append(args, "-m", "comment", "--comment", comment, "-j", "ACCEPT"), comment
}

// removeForward deletes our rules from the chains of iptables, whatever their policy is now.
func removeForward(c *nftables.Conn, family nftables.TableFamily) error {
	chains, err := c.ListChainsOfTableFamily(family)
	if err != nil {
		return fmt.Errorf("list chains: %w", err)
	}
	for _, chain := range chains {
		if !isIptables(chain) {
			continue
		}
		have, err := c.GetRules(chain.Table, chain)
		if err != nil {
			return fmt.Errorf("read chain %s: %w", chain.Name, err)
		}
		if err := deleteOurs(c, have); err != nil {
			return err
		}
	}
	return c.Flush()
}

// deleteOurs queues the deletion of our rules; the caller flushes.
func deleteOurs(c *nftables.Conn, rules []*nftables.Rule) error {
	for _, r := range rules {
		if !isOurs(r) {
			continue
		}
		if err := c.DelRule(r); err != nil {
			return fmt.Errorf("delete rule %d of chain %s: %w", r.Handle, r.Chain.Name, err)
		}
	}
	return nil
}

func isIptables(c *nftables.Chain) bool {
	isIP := c.Table.Family == nftables.TableFamilyIPv4 || c.Table.Family == nftables.TableFamilyIPv6
	return isIP && c.Table.Name == "filter" && (c.Name == "FORWARD" || c.Name == "INPUT")
}

// OwnComments returns the comments of our rules in a chain, as far as it can be read.
func OwnComments(c *nftables.Conn, chain *nftables.Chain) (out []string) {
	rules, _ := c.GetRules(chain.Table, chain)
	for _, r := range rules {
		if comment := commentOf(r); strings.HasPrefix(comment, CommentPrefix) {
			out = append(out, comment)
		}
	}
	return out
}
