package v1

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
)

// Egress lists what tasks may reach outside the cluster, where the addresses of the nodes count as outside.
type Egress struct {
	// Mode is Enforce or Report. Report refuses nothing, and only records what Enforce would refuse. Default Enforce.
	Mode EgressMode `json:"mode,omitempty" project:"confined"`
	// Allow lists the destinations that the tasks may reach. Default: none.
	Allow []Destination `json:"allow,omitempty" project:"confined"`
}

// EgressMode says what happens to a packet that no rule allows.
type EgressMode string

// The values of EgressMode.
const (
	EgressEnforce EgressMode = "Enforce"
	EgressReport  EgressMode = "Report"
)

// Destination is a rule that lets tasks reach some machines.
type Destination struct {
	// To is an IPv4 or IPv6 address, a range like 192.168.1.0/24, a DNS name, or a pattern like *.example.com for all
	// names below a domain.
	To string `json:"to" project:"confined"`
	// Except lists addresses and ranges within the range in to that this rule does not allow.
	Except []string `json:"except,omitempty" project:"confined"`
	// Ports lists TCP ports like 443 or 8000-8100, UDP ports like 123/udp, and icmp. Default: all ports and protocols.
	Ports []DestinationPort `json:"ports,omitempty" project:"confined"`
}

// DestinationPort is an entry in the ports of a Destination.
type DestinationPort string

// ICMP is the protocol of ping. Only a DestinationPort can have it.
const ICMP Protocol = "ICMP"

// ClosedRange is a range of addresses that tasks cannot reach, whatever their own rules allow.
type ClosedRange struct {
	// Range is an IPv4 or IPv6 address, or a range like 192.168.10.0/24.
	Range string `json:"range"`
	// Except lists for whom the range is not closed: service/NAME, job/NAME or cronjob/NAME.
	Except []string `json:"except,omitempty"`
}

// Every packet of a task passes its rules one by one, so their number is limited.
const (
	maxDestinations     = 100
	maxDestinationItems = 16 // ports or exceptions of one destination
	maxClosedRanges     = 64
	maxClosedExceptions = 100
)

// ParseRange parses an address or a range of addresses.
func ParseRange(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	if a, notAddress := netip.ParseAddr(text); notAddress == nil && a.Zone() == "" {
		p, err = netip.PrefixFrom(a, a.BitLen()), nil
	}
	switch {
	case err != nil:
		return netip.Prefix{}, fmt.Errorf("%q is not an address or a range like 192.168.1.0/24", text)
	case p.Addr().Is4In6():
		return netip.Prefix{}, fmt.Errorf("%q never appears in a packet; write it as IPv4", text)
	case p != p.Masked():
		return netip.Prefix{}, fmt.Errorf("%q is ambiguous; write %s for the range, or %s for one address", text, p.Masked(), p.Addr())
	}
	return p, nil
}

// Name returns the DNS name or pattern of a destination in lower case and without a final dot, or "" if it is a range.
func (d *Destination) Name() string {
	name := strings.TrimSuffix(strings.ToLower(d.To), ".")
	lastLabel := name[strings.LastIndexByte(name, '.')+1:]
	isNumeric := strings.Trim(lastLabel, "0123456789*-") == "" // a mistyped address must not pass for a name
	beginsLikeIPv4 := strings.Count(name, ".") == 3 && strings.Trim(strings.TrimSuffix(name, lastLabel), "0123456789.") == ""
	if isNumeric || beginsLikeIPv4 || strings.ContainsAny(name, ":/") {
		return ""
	}
	return name
}

// Parse returns the protocol, and the first and last port. ICMP has no ports.
func (d DestinationPort) Parse() (protocol Protocol, first, last uint16, err error) {
	text := strings.ToUpper(string(d))
	if text == string(ICMP) {
		return ICMP, 0, 0, nil
	}
	numbers, suffix, hasSuffix := strings.Cut(text, "/")
	protocol = TCP
	if hasSuffix {
		protocol = Protocol(suffix)
	}
	from, to, isRange := strings.Cut(numbers, "-")
	if !isRange {
		to = from
	}
	low, lowErr := strconv.ParseUint(from, 10, 16)
	high, highErr := strconv.ParseUint(to, 10, 16)
	areNumbers := errors.Join(lowErr, highErr) == nil && low > 0 && low <= high
	if !areNumbers || protocol != TCP && protocol != UDP {
		return "", 0, 0, fmt.Errorf("%q is not a port; write 443, 8000-8100, 123/udp or icmp, with numbers from 1 to %d", d, math.MaxUint16)
	}
	return protocol, uint16(low), uint16(high), nil
}

// UnmarshalJSON accepts numbers, too.
func (d *DestinationPort) UnmarshalJSON(data []byte) error {
	text, err := scalar(data)
	*d = DestinationPort(text)
	return err
}

// TypeSchema implements meta.TypeSchemer.
func (DestinationPort) TypeSchema() meta.TypeSchema {
	return meta.TypeSchema{Name: "port", Schema: map[string]any{"type": []string{"string", "integer"}}}
}

// setDefaults leaves no Egress empty, since diffs, the audit log and the repair of drift take {} for an absent field.
func (e *Egress) setDefaults() {
	if e != nil && e.Mode == "" {
		e.Mode = EgressEnforce
	}
}

// checkEgress reports invalid rules, and the fields beside which they could not be enforced.
func (s *ServiceSpec) checkEgress(p *meta.Problems, at string) {
	e := s.Egress
	if e == nil {
		return
	}
	switch {
	case s.HostNetwork:
		p.Add(at, "cannot be enforced with hostNetwork, where tasks are in the network of their node; leave one of them out")
	case len(s.LAN) > 0:
		p.Add(at, "cannot be enforced with lan, whose packets do not pass the node; leave one of them out")
	case s.Internal:
		p.Add(at, "has no effect with internal, which allows nothing outside the cluster; leave one of them out")
	case s.NetworkOf != "":
		p.Add(at, "has no effect with networkOf; write it in service %s", s.NetworkOf)
	}
	if modes := []string{string(EgressEnforce), string(EgressReport)}; e.Mode != "" && !slices.Contains(modes, string(e.Mode)) {
		p.Add(at+".mode", "%s", notAllowed(string(e.Mode), modes))
	}
	checkLength(p, at+".allow", len(e.Allow), maxDestinations)
	for i := range e.Allow {
		e.Allow[i].check(p, at+".allow"+index(i))
	}
}

func checkLength(p *meta.Problems, at string, length, most int) {
	if length > most {
		p.Add(at, "has %d entries; at most %d are allowed", length, most)
	}
}

var destinationName = meta.Pattern(`^(\*\.)?([a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

const maxDNSName = 253

func (d *Destination) check(p *meta.Problems, at string) {
	checkLength(p, at+".ports", len(d.Ports), maxDestinationItems)
	if d.Ports != nil && len(d.Ports) == 0 { // it would be stored as no list, which allows everything
		p.Add(at+".ports", "is empty; list the ports, or leave it out to allow all")
	}
	for i, port := range d.Ports {
		if _, _, _, err := port.Parse(); err != nil {
			p.Add(at+".ports"+index(i), "%v", err)
		}
	}
	name := d.Name()
	switch {
	case name == "":
		d.checkRange(p, at)
	case len(name) > maxDNSName || !destinationName().MatchString(name):
		p.Add(at+".to", "%q is not a DNS name like erp.example.com, or a pattern like *.example.com", d.To)
	case !strings.Contains(name, "."), strings.HasSuffix(name, ".warren"):
		p.Add(at+".to", "%q is not the full name of a machine outside; the services of the cluster need no rule", d.To)
	case len(d.Except) > 0:
		p.Add(at+".except", "is only for a range, and %s is a name; leave it out", d.To)
	}
}

func (d *Destination) checkRange(p *meta.Problems, at string) {
	to, err := ParseRange(d.To)
	if err != nil {
		p.Add(at+".to", "%v; a DNS name is allowed, too, and ports belong in ports", err)
		return
	}
	checkLength(p, at+".except", len(d.Except), maxDestinationItems)
	for i, text := range d.Except {
		part, err := ParseRange(text)
		if err != nil {
			p.Add(at+".except"+index(i), "%v", err)
		} else if !to.Contains(part.Addr()) || part.Bits() <= to.Bits() {
			p.Add(at+".except"+index(i), "%s is not a part of %s", text, d.To)
		}
	}
}

func (s *ClusterSpec) checkClosedRanges(p *meta.Problems, at string) {
	checkLength(p, at, len(s.ClosedRanges), maxClosedRanges)
	for i, closed := range s.ClosedRanges {
		if _, err := ParseRange(closed.Range); err != nil {
			p.Add(at+index(i)+".range", "%v", err)
		}
		checkLength(p, at+index(i)+".except", len(closed.Except), maxClosedExceptions)
		for k, text := range closed.Except {
			kind, name, _ := strings.Cut(text, "/")
			if !slices.Contains([]string{"service", "job", "cronjob"}, kind) || meta.CheckName(name) != "" {
				p.Add(at+index(i)+".except"+index(k), "%q is not service/NAME, job/NAME or cronjob/NAME", text)
			}
		}
	}
}
