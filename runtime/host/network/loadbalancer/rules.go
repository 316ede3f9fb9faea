package loadbalancer

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"warren.io/warren/runtime/host/network/conntrack"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// networkConfig has what the rules depend on.
type networkConfig struct {
	Bridge   string       // of this node's tasks
	Subnet   netip.Prefix // of this node's tasks
	Tasks    netip.Prefix // all nodes and tasks
	Services netip.Prefix // virtual IPs

	DirectAccess bool
	asking       asking
}

// chain is a chain with its rules. Base chains have a hook, where they see packets; the others are used by their rules.
type chain struct {
	nftables.Chain
	rules [][]expr.Any
}

func baseChain(name string, kind nftables.ChainType, hook *nftables.ChainHook, priority *nftables.ChainPriority, rules ...[]expr.Any) chain {
	return chain{nftables.Chain{Name: name, Table: table, Type: kind, Hooknum: hook, Priority: priority}, rules}
}

func regularChain(name string, rules ...[]expr.Any) chain {
	return chain{nftables.Chain{Name: name, Table: table}, rules}
}

// chains returns all rules, which do not depend on services. NAT chains only see the first packet of a connection, so that the others cost nothing.
// Two chains see each packet, and most of those pass after the first comparison.
func (p networkConfig) chains() []chain {
	nat := nftables.ChainTypeNAT
	all := []chain{
		regularChain("vips", join(nft.Protocol(icmp), toAnyOf(pingSet), redirect()),
			jumpToChain("ports"), jumpToChain("all-ports"), delayRefusal()),
		regularChain("services", // at the addresses of the machine
			join(nft.InNetwork(toAddress, p.Services, notEqual), jumpToChain("ports")), // published at one address
			spareLoopback(),
			join(nft.InNetwork(toAddress, p.Subnet, notEqual), gotoChain("published"))),
		baseChain("arriving", nat, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, p.arrivingRules()...),
		baseChain("arriving-published", nat, nftables.ChainHookPrerouting, afterOwner,
			join(localDestination(notEqual), returnVerdict()),
			join(p.fromOutside(), gotoChain(outsideChain)), p.publishAtGateway(), jumpToChain("services")),
		regularChain(outsideChain, p.outsideRules()...),
		baseChain("own", nat, nftables.ChainHookOutput, nftables.ChainPriorityNATDest,
			slices.Insert(p.vipRules(outInterface()), 0, join(nft.IsOutside(), returnVerdict()))...),
		baseChain("own-published", nat, nftables.ChainHookOutput, afterOwner,
			join(nft.IsOutside(), returnVerdict()), join(toLocal(), jumpToChain("services"))),
		baseChain("answers", nat, nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, p.masqueradeRules()...),
		baseChain("ipv6-clients", nat, nftables.ChainHookPostrouting, beforeIsolation, p.ipv6ClientRules()...),
		baseChain("refusals", nftables.ChainTypeFilter, nftables.ChainHookForward, nftables.ChainPriorityFilter, refusals()...),
	}
	// The machine itself answers at a published port without a task.
	return slices.Concat(all, p.firewallChains(), onePort.chains(), allPorts.chains(), published.chains())
}

// afterOwner is the priority of published ports, which get only what the machine's own port forwards leave. It orders
// NAT chains among themselves: the kernel runs them all at the usual priority, until one translates the connection.
var afterOwner = nftables.ChainPriorityRef(1000)

func (p networkConfig) arrivingRules() [][]expr.Any {
	rules := [][]expr.Any{
		join(nft.Interface(expr.MetaKeyIIFNAME, "lo", notEqual), nft.InNetwork(toAddress, loopback, equal), dropVerdict()),
		join(nft.IsBroadcastTo(p.Services), returnVerdict()), // of tasks with a wide subnet
	}
	if !p.DirectAccess {
		rules = append(rules, join(p.fromOutside(), returnVerdict()))
	}
	return append(rules, p.vipRules(routeInterface())...)
}

// vipRules direct or refuse the connections to virtual IPs. They do not wait for the owner's rules, which often match
// a port at any address.
func (p networkConfig) vipRules(way expr.Any) [][]expr.Any {
	toVIP := join(nft.InNetwork(toAddress, p.Services, equal), localDestination(notEqual), jumpToChain("vips"))
	return slices.Insert(p.refuseUnknown(way), 0, toVIP)
}

// delayRefusal drops the first packet of a connection to a virtual IP for all ports that has no task. A task may have started a moment ago,
// and its clients with it. Their kernel tries again after a second, and is refused if there is still none.
func delayRefusal() []expr.Any {
	client := []expr.Any{nft.Address(fromAddress, reg0), sourcePort(reg1)}
	return join(nft.Protocol(tcp), toAnyOf(vacantSet), client, notInSet(refusedSet), client, addToSet(refusedSet), dropVerdict())
}

// refuseUnknown refuses connections to virtual IPs that do not exist or do not have this port. If the machine is in another network with the same
// addresses, those are its neighbours, and their route does not use the bridge.
func (p networkConfig) refuseUnknown(way expr.Any) [][]expr.Any {
	onBridge := []expr.Any{way, &expr.Cmp{Op: equal, Register: 1, Data: nft.InterfaceName(p.Bridge)}}
	return nft.Refuse(join(nft.InNetwork(toAddress, p.Services, equal), onBridge)...)
}

// chains returns the chains that select a slot. Slot 0 is tried last: it exists for every frontend, even if another processor changes the number
// of slots and the map between the two lookups.
func (s *scope) chains() []chain {
	front, _ := s.load()
	pick := func(slot []expr.Any) []expr.Any { return join(slot, s.dnatToSlot()) }
	return []chain{
		regularChain(s.name, join(front, inSet(s.sticky), gotoChain(s.name+"-sticky")), join(front, inSet(s.large), gotoChain(s.name+"-large")),
			pick(randomSlot(smallTable)), pick(firstSlot())),
		regularChain(s.name+"-large", pick(randomSlot(largeTable)), pick(firstSlot())),
		regularChain(s.name+"-sticky", pick(hashSlot(largeTable)), pick(firstSlot())),
	}
}

// refusals drops the first refusal by a task's address, as when its process was killed a moment ago. The client's kernel tries again after a second,
// and gets another task by then. If that fails, too, the client gets the refusal.
func refusals() [][]expr.Any {
	client := []expr.Any{nft.Address(toAddress, reg0), port(reg1)}
	return [][]expr.Any{
		join(isRefusal(), client, inSet(refusedSet), returnVerdict()),
		join(isRefusal(), client, addToSet(refusedSet), dropVerdict()),
	}
}

// masqueradeRules make replies return to where the connection was redirected: a task on the same bridge would answer its neighbour directly, and one
// on another node cannot reach clients outside. All other connections keep their source address.
//
// So do those to direct backends, unless a task connects to itself. They are on named networks, whose packets always pass the machine.
func (p networkConfig) masqueradeRules() [][]expr.Any {
	onBridge, elsewhere := nft.Interface(expr.MetaKeyOIFNAME, p.Bridge, equal), nft.Interface(expr.MetaKeyOIFNAME, p.Bridge, notEqual)
	return [][]expr.Any{
		join(isDNAT(), onBridge, nft.InNetwork(fromAddress, p.Subnet, equal),
			[]expr.Any{nft.Address(toAddress, reg0), nft.Address(toAddress, reg1)}, inSet(directSet),
			[]expr.Any{nft.Address(fromAddress, reg0), nft.Address(toAddress, reg1)}, notInSet(directSet), returnVerdict()),
		join(isDNAT(), onBridge, nft.InNetwork(fromAddress, p.Subnet, equal), masquerade()),
		join(isDNAT(), onBridge, nft.InNetwork(fromAddress, loopback, equal), masquerade()),
		join(isDNAT(), elsewhere, nft.InNetwork(toAddress, p.Tasks, equal), nft.InNetwork(fromAddress, p.Subnet, notEqual), masquerade()),
	}
}

var loopback, localhost = netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("127.0.0.1/32")

// setParameters sets the kernel parameters that the rules need.
func (p networkConfig) setParameters() error {
	halfClosed := strconv.Itoa(int(conntrack.HalfClosedTimeout.Seconds()))
	for path, setting := range map[string]struct{ value, why string }{
		// Connections of this machine's programs to 127.0.0.1 may be redirected to a task, and the replies arrive from outside, as on the devices of
		// the mesh. One of the rules prevents others from reaching 127.0.0.1 of this machine that way.
		"ipv4/conf/" + p.Bridge + "/route_localnet": {"1", "route connections to 127.0.0.1"},
		// Segments that are late or far ahead still belong to their connection. Otherwise their addresses would not be translated back, and the
		// receiver would reset the connection: rare, and hard to diagnose.
		"netfilter/nf_conntrack_tcp_be_liberal": {"1", "keep connections with late segments"},
		// One side may have sent everything and wait long for the answer. The kernel would forget the connection after a minute.
		"netfilter/nf_conntrack_tcp_timeout_close_wait": {halfClosed, "keep connections that are closed by one side"},
	} {
		if err := os.WriteFile("/proc/sys/net/"+path, []byte(setting.value+"\n"), 0); err != nil {
			return fmt.Errorf("%s: %w", setting.why, err)
		}
	}
	raiseParameter("netfilter/nf_conntrack_max", minConnections)
	raiseParameter("netfilter/nf_conntrack_buckets", minConnections/4)
	return nil
}

// minConnections is the least number of connections that the kernel should track, as with kube-proxy. With 1 GB of
// memory it tracks about 8,000, which one busy task can use up for all.
const minConnections = 131072

// raiseParameter raises a kernel parameter that only the first network namespace may change.
func raiseParameter(path string, least int) {
	text, _ := os.ReadFile("/proc/sys/net/" + path)
	if n, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && n > 0 && n < least { // 0 is no limit
		_ = os.WriteFile("/proc/sys/net/"+path, []byte(strconv.Itoa(least)), 0)
	}
}

// install replaces the elements, and the rules if they differ, in one transaction.
func (p networkConfig) install(c *nftables.Conn, have map[string]*nftables.Set, old, want elements) error {
	if !p.Subnet.IsValid() || !p.Tasks.IsValid() || !p.Services.IsValid() {
		return fmt.Errorf("networks of tasks %s, all tasks %s and services %s: all are required", p.Subnet, p.Tasks, p.Services)
	}
	all := p.chains()
	if !slices.ContainsFunc(all, func(x chain) bool { return !x.isInstalled(c) }) {
		return replace(c, old, want)
	}
	c.AddTable(table)
	for i := range all {
		c.AddChain(&all[i].Chain)
		c.FlushChain(&all[i].Chain)
	}
	if err := errors.Join(deleteStaleChains(c, all), queueSets(c, have), queueChanges(c, nil, want)); err != nil {
		return err
	}
	for i := range all {
		for _, r := range all[i].rules {
			c.AddRule(&nftables.Rule{Table: table, Chain: &all[i].Chain, Exprs: r, UserData: userdata.AppendString(nil, fingerprintData, fingerprint(r))})
		}
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("build rules: %w", err)
	}
	return nil
}

// deleteStaleChains deletes the chains that are not among all, whose own rules are flushed already.
func deleteStaleChains(c *nftables.Conn, all []chain) error {
	have, err := c.ListChainsOfTableFamily(table.Family)
	if err != nil {
		return fmt.Errorf("list chains: %w", err)
	}
	stale := slices.DeleteFunc(have, func(old *nftables.Chain) bool {
		return old.Table.Name != TableName || slices.ContainsFunc(all, func(n chain) bool { return n.Name == old.Name })
	})
	for _, old := range stale { // first, since one may jump to another
		c.FlushChain(old)
	}
	for _, old := range stale {
		c.DelChain(old)
	}
	return nil
}

// isInstalled reports whether the kernel has exactly these rules.
func (c *chain) isInstalled(k *nftables.Conn) bool {
	have, err := k.GetRules(table, &c.Chain)
	return err == nil && slices.EqualFunc(have, c.rules, func(r *nftables.Rule, want []expr.Any) bool {
		got, ok := userdata.GetString(r.UserData, fingerprintData)
		return ok && got == fingerprint(want)
	})
}

// fingerprintData is the type of user data with the fingerprint. It is no comment, so that nft does not save it: rules that nft has loaded are
// replaced.
const fingerprintData userdata.Type = 'w'

// fingerprint identifies a rule, since the kernel returns rules in another form than it got them.
func fingerprint(rule []expr.Any) string {
	sum := sha256.New()
	for _, e := range rule {
		data, err := expr.Marshal(byte(table.Family), e)
		if err != nil {
			panic(err) // rules are constant except for addresses
		}
		sum.Write(data)
	}
	return hex.EncodeToString(sum.Sum(nil)[:6])
}
