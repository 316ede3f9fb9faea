package v1

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
)

// ExtraHosts are lines of the task's /etc/hosts, as NAME:ADDRESS. A map is accepted, too.
type ExtraHosts []string

// HostGateway stands for the address of the node as tasks see it.
const HostGateway = "host-gateway"

// DNS configures how a task resolves names.
type DNS struct {
	// Nameservers are the addresses of up to 3 DNS servers that the task queries instead of its node. These servers do not know the names of
	// services and tasks.
	Nameservers []string `json:"nameservers,omitempty" project:"confined"`
	// Forwarders are the DNS servers to which the node forwards queries for names outside the cluster, instead of its own servers. A loopback
	// address means the task itself.
	Forwarders []string `json:"forwarders,omitempty"`
	// Searches replace the search domains of the node.
	Searches []string `json:"searches,omitempty" project:"confined"`
	// Options are options for resolv.conf, such as ndots:2.
	Options []string `json:"options,omitempty" project:"confined"`
}

// Limits of resolv.conf and hosts. The C library does not use more name servers than that.
const (
	MaxNameservers = 3
	MaxSearches    = 32
	MaxExtraHosts  = 1000
)

var (
	dnsNameForm   = meta.Pattern(`^[A-Za-z0-9_]([-A-Za-z0-9_.]*[A-Za-z0-9_])?$`)
	dnsOptionForm = meta.Pattern(`^[a-z][a-z0-9-]*(:[0-9]+)?$`)
)

// UnmarshalJSON accepts {NAME: ADDRESS}, ["NAME:ADDRESS", ...] and ["NAME=ADDRESS", ...].
func (h *ExtraHosts) UnmarshalJSON(data []byte) error {
	*h = nil
	form := errors.New("write a map {NAME: ADDRESS} or a list of NAME:ADDRESS")
	if data = bytes.TrimSpace(data); len(data) > 0 && data[0] == '{' {
		var all map[string]string
		if json.Unmarshal(data, &all) != nil {
			return form
		}
		for _, name := range meta.SortedKeys(all) {
			*h = append(*h, name+":"+all[name])
		}
		return nil
	}
	var list []string
	if json.Unmarshal(data, &list) != nil {
		return form
	}
	for _, line := range list {
		if i := strings.IndexAny(line, ":="); i > 0 {
			line = line[:i] + ":" + strings.Trim(line[i+1:], "[]")
		}
		*h = append(*h, line)
	}
	return nil
}

// TypeSchema implements meta.TypeSchemer.
func (ExtraHosts) TypeSchema() meta.TypeSchema {
	address := "(" + HostGateway + "|" + ipv4Pattern + `|\[?[0-9a-fA-F:.]*:[0-9a-fA-F:.]*\]?)`
	return meta.TypeSchema{Name: "map of NAME: ADDRESS, or list of NAME:ADDRESS", Schema: map[string]any{"anyOf": []any{
		map[string]any{"type": "object", "propertyNames": map[string]any{"pattern": dnsNameForm().String()},
			"additionalProperties": map[string]any{"type": "string", "pattern": "^" + address + "$"}},
		map[string]any{"type": "array", "items": map[string]any{"type": "string", "pattern": "^[^:=]+[:=]" + address + "$"}}}}}
}

func (h ExtraHosts) validate(p *meta.Problems, at string) {
	if len(h) > MaxExtraHosts {
		p.Add(at, "has %d entries; at most %d are allowed", len(h), MaxExtraHosts)
	}
	for i, line := range h {
		name, address, ok := strings.Cut(line, ":")
		_, err := netip.ParseAddr(address)
		switch here := at + index(i); {
		case !ok:
			p.Add(here, "%q has no address; write NAME:ADDRESS", line)
		case len(name) > 253 || !dnsNameForm().MatchString(name):
			p.Add(here, "%q is not a valid host name; use letters, digits, '-', '_' and '.'", name)
		case err != nil && address != HostGateway:
			p.Add(here, "%q is not a valid address for %s; write one like 10.1.2.3, or %s for the node", address, name, HostGateway)
		}
	}
}

func (d *DNS) validate(p *meta.Problems, at string) {
	if len(d.Nameservers) > MaxNameservers {
		p.Add(at+".nameservers", "has %d entries; programs use only the first %d", len(d.Nameservers), MaxNameservers)
	}
	d.checkForwarders(p, at+".forwarders")
	if len(d.Searches) > MaxSearches {
		p.Add(at+".searches", "has %d entries; at most %d are allowed", len(d.Searches), MaxSearches)
	}
	for i, text := range d.Nameservers {
		if a, err := netip.ParseAddr(text); err != nil || !a.Is4() {
			p.Add(at+".nameservers"+index(i), "%q is not an IPv4 address; write one like 9.9.9.9", text)
		}
	}
	for i, domain := range d.Searches {
		if len(domain) > 253 || !dnsNameForm().MatchString(domain) {
			p.Add(at+".searches"+index(i), "%q is not a valid domain; write it like example.org", domain)
		}
	}
	for i, option := range d.Options {
		if !dnsOptionForm().MatchString(option) {
			p.Add(at+".options"+index(i), "%q is not a valid option of resolv.conf; write it like ndots:2 or use-vc", option)
		}
	}
}

func index(i int) string { return "[" + strconv.Itoa(i) + "]" }

// String returns the settings as people read them.
func (d DNS) String() string {
	var out []string
	for _, part := range []struct {
		word string
		list []string
	}{{"asks", d.Nameservers}, {"forwards to", d.Forwarders}, {"searches", d.Searches}, {"options", d.Options}} {
		if len(part.list) > 0 {
			out = append(out, fmt.Sprintf("%s %s", part.word, strings.Join(part.list, " ")))
		}
	}
	return strings.Join(out, ", ")
}

// copyNetwork copies the settings that the containers of a task share, since they are in one network.
func (t *TaskTemplate) copyNetwork(of *TaskTemplate) {
	t.HostNetwork, t.Sysctls, t.ExtraHosts, t.DNS = of.HostNetwork, of.Sysctls, of.ExtraHosts, of.DNS
	t.Internal, t.LAN = of.Internal, of.LAN
}
