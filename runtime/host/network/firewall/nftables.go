package firewall

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	own "warren.io/warren/runtime/host/network/nftables"
)

// readNftables returns the filters of other programs. Their rules and sets are read when a packet comes to them, until done is called.
func readNftables() (out []*filter, done func(), err error) {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, nil, err
	}
	done = func() { _ = c.CloseLasting() }
	tables, err := c.ListTables()
	var chains []*nftables.Chain
	if err == nil {
		chains, err = c.ListChains()
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	families := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyINet: "inet"}
	for _, t := range tables {
		if families[t.Family] == "" || strings.HasPrefix(t.Name, own.TableName) || isDormant(t) {
			continue
		}
		reader := &tableReader{conn: c, table: t, chains: map[string][]rule{}, sets: map[string]*set{}}
		inTable := slices.DeleteFunc(slices.Clone(chains), func(x *nftables.Chain) bool { return x.Table.Family != t.Family || x.Table.Name != t.Name })
		for _, chain := range inTable {
			if hookOf(chain) == "" {
				continue
			}
			f := &filter{program: programOf(chain, inTable), family: families[t.Family], table: t.Name, name: chain.Name, hook: hookOf(chain),
				policyDrop: chain.Policy != nil && *chain.Policy == nftables.ChainPolicyDrop, rules: reader.rules, opened: own.Opens(c, chain)}
			rules, _ := c.GetRules(t, chain) // an unreadable chain blocks nothing
			for _, r := range rules {
				f.handles = append(f.handles, r.Handle)
			}
			if f.opened {
				f.comments, f.place = own.OwnComments(c, chain), own.PlaceInChain(c, chain, rules)
			}
			out = append(out, f)
		}
	}
	return out, done, nil
}

// hookOf returns "" for a chain that is not examined.
func hookOf(chain *nftables.Chain) hook {
	switch {
	case chain.Hooknum == nil:
	case chain.Type == nftables.ChainTypeNAT && *chain.Hooknum == *nftables.ChainHookPrerouting:
		return prerouting
	case chain.Type == nftables.ChainTypeFilter:
		return map[nftables.ChainHook]hook{
			*nftables.ChainHookInput: input, *nftables.ChainHookForward: forward, *nftables.ChainHookOutput: output,
		}[*chain.Hooknum]
	}
	return ""
}

// isDormant reports whether a table is switched off.
func isDormant(t *nftables.Table) bool { return t.Flags&nftables.TableFlagDormant != 0 }

func programOf(chain *nftables.Chain, inTable []*nftables.Chain) program {
	switch t := chain.Table; {
	case t.Name == "firewalld":
		return firewalld
	case t.Family == nftables.TableFamilyIPv4 && t.Name == "nat" && hook(chain.Name) == prerouting:
		return plainIptables
	case t.Family != nftables.TableFamilyIPv4 || t.Name != "filter" || !slices.Contains([]hook{input, forward, output}, hook(chain.Name)):
		return plainNftables
	case slices.ContainsFunc(inTable, func(c *nftables.Chain) bool { return c.Name == ufwChain }):
		return ufw
	}
	return plainIptables
}

// ufwChain exists while ufw manages the rules of iptables.
const ufwChain = "ufw-user-input"

// tableReader reads each chain and set of a table once.
type tableReader struct {
	conn   *nftables.Conn
	table  *nftables.Table
	chains map[string][]rule
	sets   map[string]*set // nil: unreadable
}

func (t *tableReader) rules(chain string) []rule {
	if out, ok := t.chains[chain]; ok {
		return out
	}
	var out []rule
	all, err := t.conn.GetRules(t.table, &nftables.Chain{Name: chain, Table: t.table})
	if err != nil { // it was deleted meanwhile, or has an expression that the library cannot parse
		out = append(out, func(*packet) (truth, verdict) { return maybe, verdict{action: accept} })
	}
	for _, r := range all {
		out = append(out, func(p *packet) (truth, verdict) { return t.evaluate(r.Exprs, p) })
	}
	t.chains[chain] = out
	return out
}

// set is a set or map.
type set struct {
	keyLength int
	intervals bool
	elements  []nftables.SetElement
}

func (t *tableReader) set(name string) *set {
	if _, ok := t.sets[name]; !ok {
		t.sets[name] = nil
		if s, err := t.conn.GetSetByName(t.table, name); err == nil && !s.Dynamic && !s.HasTimeout { // those change all the time
			if all, err := t.conn.GetSetElements(s); err == nil {
				t.sets[name] = &set{intervals: s.Interval, elements: all}
				for _, e := range all {
					t.sets[name].keyLength = max(t.sets[name].keyLength, len(e.Key))
				}
			}
		}
	}
	return t.sets[name]
}

// find reports whether a set has a key, and returns its value.
func (s *set) find(key value) (truth, []byte) {
	if s == nil {
		return maybe, nil
	}
	key = key[:min(s.keyLength, len(key))]
	if !s.intervals {
		found := no
		for _, e := range s.elements {
			if found = max(found, key.equals(e.Key)); found == yes && len(e.Key) > 0 {
				return yes, e.Val
			} else if found == yes { // the element for all other keys
				found = maybe
			}
		}
		return found, nil
	}
	known, ok := key.bytes()
	var start *nftables.SetElement // the last boundary at or below the key
	for i, e := range s.elements {
		switch {
		case !ok || e.KeyEnd != nil || len(e.Key) == 0:
			return maybe, nil
		case bytes.Compare(e.Key, known) > 0:
		case start == nil || bytes.Compare(e.Key, start.Key) > 0 || bytes.Equal(e.Key, start.Key) && !e.IntervalEnd:
			start = &s.elements[i]
		}
	}
	if start == nil || start.IntervalEnd {
		return no, nil
	}
	return yes, start.Val
}

// decodeVerdict decodes the value of a verdict map. One that it cannot read counts as accept.
func decodeVerdict(data []byte) verdict {
	v := expr.Verdict{Kind: expr.VerdictAccept}
	all, _ := netlink.UnmarshalAttributes(data)
	for _, a := range all {
		if a.Type == unix.NFTA_VERDICT_CODE && len(a.Data) == 4 {
			v.Kind = expr.VerdictKind(int32(binary.BigEndian.Uint32(a.Data)))
		} else if a.Type == unix.NFTA_VERDICT_CHAIN {
			v.Chain = unix.ByteSliceToString(a.Data)
		}
	}
	return verdictOf(&v)
}

func verdictOf(v *expr.Verdict) verdict {
	actions := map[expr.VerdictKind]action{expr.VerdictContinue: proceed, expr.VerdictDrop: drop, expr.VerdictReturn: leave,
		expr.VerdictJump: jump, expr.VerdictGoto: goTo}
	if a, ok := actions[expr.VerdictKind(int32(v.Kind))]; ok {
		return verdict{a, v.Chain}
	}
	return verdict{action: accept}
}
