package nftables

import (
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// PlaceInChain returns the index among the rules of a chain at which Warren's rules have to begin.
func PlaceInChain(c *nftables.Conn, base *nftables.Chain, rules []*nftables.Rule) int {
	return tableOf(c, base.Table).place(base.Name, outlines(rules))
}

// chainDrops reports whether a chain drops or rejects what no rule accepts, by its policy or by a rule for all packets.
func chainDrops(c *nftables.Conn, base *nftables.Chain) bool {
	t := tableOf(c, base.Table)
	return base.Policy != nil && *base.Policy == nftables.ChainPolicyDrop || t.hasDefault(t(base.Name))
}

func tableOf(c *nftables.Conn, t *nftables.Table) legacyTable {
	return func(chain string) []chainRule {
		if chain == "" { // the kernel would list all chains
			return nil
		}
		inner, _ := c.GetRules(t, &nftables.Chain{Name: chain, Table: t}) // we stay behind an unreadable chain
		return outlines(inner)
	}
}

func outlines(all []*nftables.Rule) (out []chainRule) {
	for _, r := range all {
		out = append(out, outline(r))
	}
	return out
}

func outline(r *nftables.Rule) chainRule {
	out := chainRule{ours: isOurs(r)}
	for i, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Counter, *expr.Meta, *expr.Payload:
		case *expr.Objref:
			out.selective = out.selective || e.Type != unix.NFT_OBJECT_COUNTER
		case *expr.Cmp:
			if i > 0 && e.Op == expr.CmpOpEq && loadsProtocol(r.Exprs[i-1]) {
				out.byProtocol = true
			} else {
				out.selective = true
			}
		case *expr.Match:
			out.selective = out.selective || !matchesAll(e.Name)
		case *expr.Log:
			out.target = "LOG"
		case *expr.Reject:
			out.target = "REJECT"
		case *expr.Target:
			out.target = e.Name
		case *expr.Verdict:
			kind := expr.VerdictKind(int32(e.Kind))
			out.jumps = kind == expr.VerdictJump || kind == expr.VerdictGoto
			out.target = map[expr.VerdictKind]string{
				expr.VerdictAccept: "ACCEPT", expr.VerdictDrop: "DROP", expr.VerdictJump: e.Chain,
				expr.VerdictGoto: e.Chain, expr.VerdictReturn: "RETURN",
			}[kind]
		default: // it may have a verdict of its own, as a map does
			out.selective, out.target = true, ""
		}
	}
	return out
}

func loadsProtocol(e expr.Any) bool {
	const protocolOffset = 9
	if p, ok := e.(*expr.Payload); ok {
		return p.Base == expr.PayloadBaseNetworkHeader && p.Offset == protocolOffset && p.Len == 1
	}
	m, ok := e.(*expr.Meta)
	return ok && m.Key == expr.MetaKeyL4PROTO
}

// isOurs reports whether Warren has added a rule.
func isOurs(r *nftables.Rule) bool { return strings.HasPrefix(commentOf(r), commentPrefix) }

// commentOf returns the comment of a rule. It has become a match if iptables-restore has loaded the rule.
func commentOf(r *nftables.Rule) string {
	for _, e := range r.Exprs {
		if m, ok := e.(*expr.Match); ok {
			if comment, ok := m.Info.(*xt.Comment); ok {
				return string(*comment)
			}
		}
	}
	comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
	return comment
}
