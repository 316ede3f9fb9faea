package compose

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// fixedAddress is an address at which something answers under Docker, and nothing here.
type fixedAddress struct {
	declared []string
	remedy   string
}

// dottedNumbers matches as far as it can, so that 172.20.0.2 is not found in 172.20.0.21.
var dottedNumbers = regexp.MustCompile(`[0-9]+(\.[0-9]+){3,}`)

// warnOfFixedAddresses names each value and uploaded file that relies on a fixed address inside the project.
func (c *converter) warnOfFixedAddresses(services []meta.Object) {
	fixed := c.fixedAddresses(services)
	if len(fixed) == 0 {
		return
	}
	usedIn := func(text string) []string {
		all := slices.DeleteFunc(dottedNumbers.FindAllString(text, -1), func(a string) bool { return fixed[a].remedy == "" })
		slices.Sort(all)
		return slices.Compact(all)
	}
	for _, name := range meta.SortedKeys(c.project.Services) {
		s := c.project.Services[name]
		s.Networks = nil // where they are declared
		var n yaml.Node
		_ = n.Encode(s) // it was decoded from YAML
		visitValues(&n, at("services", name), func(path []string, value string) {
			for _, address := range usedIn(value) {
				p := c.sources.problem(path, "uses %s, which does not answer here; %s", address, fixed[address].remedy)
				p.File, p.Line = c.sources.find(slices.Concat(path, at(address))) // the item of a list
				c.warnings = append(c.warnings, p)
			}
		})
	}
	for _, name := range meta.SortedKeys(c.configs) {
		files, _ := v1.ValuesOf(c.configs[name]) // only a Secret can be unreadable
		for _, key := range meta.SortedKeys(files) {
			for _, address := range usedIn(string(files[key])) {
				c.warn(fixed[address].declared, "%s does not answer here, but the file %s uses it; %s", address, key, fixed[address].remedy)
			}
		}
	}
}

// fixedAddresses returns the addresses of services and gateways that the converted services do not have.
func (c *converter) fixedAddresses(services []meta.Object) map[string]fixedAddress {
	all := map[string]fixedAddress{}
	for _, name := range meta.SortedKeys(c.project.Networks) {
		n := c.project.Networks[name]
		if cmp.Or(n.Driver, "bridge") != "bridge" {
			continue
		}
		for _, pool := range n.Ipam.Config {
			if subnet, err := netip.ParsePrefix(pool.Subnet); err == nil {
				all[gatewayOf(pool, subnet)] = fixedAddress{at("networks", name, "ipam"),
					"reach the node by a name, with extra_hosts: [NAME:host-gateway]"}
			}
		}
	}
	for _, name := range meta.SortedKeys(c.project.Services) {
		networks := c.project.Services[name].Networks
		for _, network := range meta.SortedKeys(networks) {
			if a := networks[network]; a != nil && a.Ipv4Address != "" {
				all[a.Ipv4Address] = fixedAddress{at("services", name, "networks", network, "ipv4_address"), "use the name " + name}
			}
		}
	}
	for _, s := range services {
		for _, l := range v1.TemplateOf(s).LAN {
			address, _, _ := strings.Cut(l.Address, "/")
			delete(all, address)
		}
	}
	return all
}

// visitValues calls visit for each scalar, with the keys that lead to it.
func visitValues(n *yaml.Node, path []string, visit func(path []string, value string)) {
	if n.Kind == yaml.ScalarNode {
		visit(path, n.Value)
	}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			visitValues(child, path, visit)
		} else if i%2 == 1 {
			visitValues(child, slices.Concat(path, at(n.Content[i-1].Value)), visit)
		}
	}
}
