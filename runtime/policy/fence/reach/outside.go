package reach

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
)

// outside words the verdict of a source's fence.
func (v *View) outside(from Source, to fence.Target) Answer {
	hosts, missing := v.hostsOf(from), to.Destination()
	f, owner := from.Fence.WithHosts(hosts), workloadOf(from.owner)
	extraHost, isExtraHost := hosts.Lookup(to.Name)
	if isExtraHost {
		to.Address, to.Name = extraHost, ""
	}
	verdict := v.check(f, to)
	a := Answer{Allowed: verdict.Allowed(), Cause: verdict.Cause}
	switch verdict.Cause {
	case fence.ByRule:
		a.Reason = fmt.Sprintf("egress.allow[%d] of %s allows it: %s", verdict.Rule, owner, Entry(f.Egress.Allow[verdict.Rule]))
		if verdict.Rule >= len(from.Fence.Egress.Allow) {
			a.Reason = fmt.Sprintf("egress.allow of %s allows it, by a name in extraHosts", owner)
		}
	case fence.Internal:
		a.Reason, a.Remedy = owner+" is internal", "write egress in place of internal"
	case fence.Closed:
		a.Reason = fmt.Sprintf("the range %s is closed", verdict.Range)
		a.Remedy = v.remedyForClosed(from, f.Egress, to)
	case fence.NoRule, fence.Reported:
		a.Reason = fmt.Sprintf("no entry in egress.allow of %s covers it", owner)
		a.Remedy = "add to egress.allow: - " + Entry(missing)
		if a.Allowed {
			a.Reason += ", but the mode is Report"
		}
	default:
		a.Reason = owner + " has no egress that limits it"
		if f.Internal {
			a.Reason = owner + " is internal, which leaves it the addresses that nodes have in the task network, but no published port"
		}
	}
	if isExtraHost {
		a.note("extraHosts gives the name the address %s", extraHost)
	}
	a.byNames = doubtsOfNames(a, f, to)
	v.addExceptions(&a, from, to.Address)
	v.addNotes(&a, to)
	return a
}

// check tries the ports of all rules for a target that has no protocol.
func (v *View) check(f fence.Fence, to fence.Target) fence.Verdict {
	verdict := f.Check(&v.cluster, to)
	if to.Protocol != "" || verdict.Cause == fence.ByRule {
		return verdict
	}
	for _, r := range f.Rules() {
		if len(r.Ports) == 0 {
			continue
		}
		if to.Protocol, to.Port = r.Ports[0].Protocol, r.Ports[0].First; r.Allows(to) {
			return f.Check(&v.cluster, to)
		}
	}
	return verdict
}

// hostsOf takes host-gateway from the node of a source's first task, or else from any node.
func (v *View) hostsOf(s Source) fence.Hosts {
	var node *v1.Node
	if len(s.Namespaces) > 0 {
		node, _ = get[*v1.Node](v, v1.NodeKind, s.Namespaces[0].Spec.Node)
	} else {
		v.snap.Each(v1.NodeKind.Name, func(o meta.Object) bool {
			node = o.(*v1.Node)
			return node.Status.Subnet == ""
		})
	}
	return fence.HostsOf(s.owner, node)
}

// remedyForClosed names all that is in the way: each closed range with the address, and the source's own egress.
func (v *View) remedyForClosed(from Source, egress *v1.Egress, to fence.Target) string {
	remedy := "an admin has to run: warrenctl cluster set"
	for _, closed := range from.Fence.Closed {
		if closed.Contains(to.Address) {
			remedy += fmt.Sprintf(" closed-range=%s%s", closed, v.missingExceptions(from, closed))
		}
	}
	if v.check(fence.Fence{Egress: egress}, to).Cause == fence.NoRule {
		return "add " + Entry(to.Destination()) + " to egress.allow, and " + remedy
	}
	return remedy
}

// missingExceptions returns those that a source needs for a closed range: one for each workload in its namespaces.
func (v *View) missingExceptions(s Source, closed netip.Prefix) (text string) {
	for _, t := range append([]*v1.Task{s.owner, s.own}, v.fewestGuests(s.Namespaces)...) {
		exception := ",except=" + workloadOf(t)
		isBound := t.Spec.Debug == nil && slices.Contains(fence.Of(&v.cluster, t).Closed, closed)
		if isBound && !strings.Contains(text+",", exception+",") {
			text += exception
		}
	}
	return text
}

// doubtsOfNames says how the answer depends on the addresses of names, which only the node of a task sees.
func doubtsOfNames(a Answer, f fence.Fence, to fence.Target) (doubts []string) {
	hasAddress := to.Address.IsValid()
	if a.Allowed && !hasAddress && len(f.Closed) > 0 {
		return []string{"it is refused if the name resolves to an address in a closed range; ask for that address"}
	}
	if a.Cause != fence.NoRule {
		return nil
	}
	var names, ranges []string // of the rules for the port
	for _, r := range f.Rules() {
		sameName := fence.Rule{Name: "x", Ports: r.Ports}
		switch coversPort := to.Protocol == "" || sameName.Allows(fence.Target{Name: "x", Protocol: to.Protocol, Port: to.Port}); {
		case !coversPort:
		case r.Name != "":
			names = append(names, r.Name)
		case r.Range.IsValid() && !hasAddress && !IsShut(r, f.Closed):
			ranges = append(ranges, r.Range.String())
		}
	}
	if len(ranges) > 0 {
		doubts = append(doubts, fmt.Sprintf("it is allowed if the name resolves to an address in %s; ask for that address", strings.Join(ranges, " or ")))
	}
	if len(names) > 0 {
		address := "the same address"
		if hasAddress {
			address = "this address"
		}
		doubts = append(doubts, fmt.Sprintf("it is allowed once the task has got %s for %s", address, strings.Join(names, " or ")))
	}
	return doubts
}

func (v *View) addNotes(a *Answer, to fence.Target) {
	const dnsPort = 53
	if !a.Allowed && to.Port == dnsPort && fence.PlaceOf(&v.cluster, to.Address) == fence.AtNode {
		a.note("queries to the DNS server of a task's own node always pass")
	}
	if a.Allowed && to.Address.Is6() {
		a.note("IPv6 needs the setting ipv6-outbound on the task's node")
	}
}

// Entry returns an entry of egress.allow as one line of YAML.
func Entry(d v1.Destination) string {
	text := "{to: " + scalar(d.To)
	if len(d.Except) > 0 {
		text += ", except: " + list(d.Except)
	}
	if len(d.Ports) > 0 {
		text += ", ports: " + list(d.Ports)
	}
	return text + "}"
}

func list[S ~string](items []S) string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = scalar(string(item))
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

// scalar quotes what YAML could misread. A task chooses the names that it looks up.
func scalar(text string) string {
	if strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789./_-") != "" {
		return strconv.Quote(text)
	}
	return text
}
