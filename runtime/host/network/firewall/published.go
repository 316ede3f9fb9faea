package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Exists reports whether the machine may have a firewall: an input chain that is not empty, or drops by default.
func Exists() bool {
	filters, done, err := readFilters()
	defer done()
	return err != nil || slices.ContainsFunc(filters, func(f *filter) bool {
		return f.hook == input && (f.policyDrop || len(f.rules(f.name)) > 0)
	})
}

// publishedPorts finds the published ports that the machine's firewall closes.
type publishedPorts struct {
	filters  []*filter
	uplinks  map[string][]netip.Addr
	floating []netip.Addr // that the machine holds
}

func (p publishedPorts) blockages(byService map[string][]v1.PortRange) (out []v1.Blockage) {
	for _, service := range meta.SortedKeys(byService) {
		var closed []v1.PortRange
		var remedies []string
		var by *filter
		for _, r := range byService[service] {
			if chain, run, remedy := p.find(r); chain != nil && (by == nil || by == chain) {
				by, closed, remedies = chain, append(closed, run), append(remedies, remedy)
			}
		}
		if by != nil && len(out) < maxForwarded {
			out = append(out, v1.Blockage{Traffic: v1.TrafficPort, Service: service, Remedy: joinRemedies(remedies),
				Message: fmt.Sprintf("%s drops connections to %s of service %s", by, v1.DescribePorts(closed), service)})
		}
	}
	return out
}

// find returns the first run of ports that a chain drops on every uplink, and how to open it. The chain may be nil.
func (p publishedPorts) find(r v1.PortRange) (*filter, v1.PortRange, string) {
	f := flow{packet: packet{protocol: unix.IPPROTO_TCP}, traffic: v1.TrafficPort}
	if r.Protocol == v1.UDP {
		f.protocol = unix.IPPROTO_UDP
	}
	f.to, _ = netip.ParseAddr(r.HostIP)
	var links []string
	mayUseAnyLink := r.HostIP == "" || slices.Contains(p.floating, f.to)
	for name, addresses := range p.uplinks {
		if len(addresses) > 0 && (mayUseAnyLink || slices.Contains(addresses, f.to)) {
			links = append(links, name)
		}
	}
	if len(links) == 0 { // the address is on another node
		return nil, r, ""
	}
	for _, chain := range p.filters {
		switch f.hook = chain.hook; chain.hook {
		case input:
			f.in, f.out, f.untracked = anyUplink, "", false
		case output: // which the copy of an admitted packet passes in order to reenter
			f.in, f.out, f.untracked = "", "lo", true
		case forward, prerouting:
			continue
		}
		run, at := r.At(0), -1
		for f.port = r.First; f.port <= r.Last; f.port++ {
			if i := f.droppedAt(chain, links); i >= 0 && at < 0 {
				run, at = r.At(f.port), i
			} else if i >= 0 {
				run.Last = f.port
			} else if at >= 0 {
				break
			}
		}
		if at >= 0 {
			f.ports = [2]int{run.First, run.Last}
			return chain, run, Node{}.remedy(chain, f, at)
		}
	}
	return nil, r, ""
}

// joinRemedies returns one line with the first few commands, and the comment of the last.
func joinRemedies(all []string) (line string) {
	const most, comment = 8, "   # "
	all = all[:min(len(all), most)]
	for _, remedy := range all[:len(all)-1] {
		command, _, _ := strings.Cut(remedy, comment)
		line += command + " && "
	}
	return line + all[len(all)-1]
}

// allClosed returns the blockages on a machine whose firewall cannot be asked.
func allClosed(byService map[string][]v1.PortRange, cause error) (out []v1.Blockage) {
	services := meta.SortedKeys(byService)
	for _, service := range services[:min(len(services), maxForwarded)] {
		out = append(out, v1.Blockage{Traffic: v1.TrafficPort, Service: service,
			Message: fmt.Sprintf("no other machine reaches %s of service %s: the firewall cannot be asked, since %v",
				v1.DescribePorts(byService[service]), service, cause),
			Remedy: "echo 'bypass-firewall: all' >>/etc/warren/config.yaml && systemctl restart warren   # opens all published ports to everyone"})
	}
	return out
}
