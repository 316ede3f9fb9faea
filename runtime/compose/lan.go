package compose

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

const macvlan = "macvlan"

// attachment returns the options of the service for one of its networks.
func (c *serviceConverter) attachment(network string) *types.ServiceNetworkConfig {
	return cmp.Or(c.in.Networks[network], &types.ServiceNetworkConfig{})
}

// addresses converts the addresses of a service on macvlan networks, and reports those on others.
func (c *serviceConverter) addresses() {
	const chosenByNodes = "nodes choose it, except on a macvlan network"
	usesServiceMAC := false
	for _, name := range meta.SortedKeys(c.in.Networks) {
		a, n := c.attachment(name), c.project.Networks[name]
		if n.Driver == macvlan {
			mac := a.MacAddress
			if mac == "" && name == c.primaryNetwork() {
				mac, usesServiceMAC = c.in.MacAddress, true
			}
			c.lanInterface(name, mac)
			continue
		}
		c.warnIgnored(at("services", c.in.Name, "networks", name), []ignored{
			{"ipv4_address", a.Ipv4Address != "" && !bool(n.External), "addresses change; others find it by its name"},
			{"mac_address", a.MacAddress != "", chosenByNodes},
		})
		if a.Ipv4Address != "" && n.External {
			c.warn(at("services", c.in.Name, "networks", name, "ipv4_address"),
				"is left out: for an address on the LAN, declare the network in this file, with driver: macvlan and its subnet")
		}
		if n.Driver == "ipvlan" {
			c.warn(at("networks", name, "driver"), "is left out: for addresses on the LAN, write macvlan")
		}
		c.warnIgnored(at("networks", name), []ignored{
			{"ipam", n.Ipam.Driver != "" || len(n.Ipam.Config)+len(n.Ipam.Options) > 0, "the cluster assigns the addresses"},
			{"driver_opts", len(n.DriverOpts) > 0, "they are for Docker's networks"},
		})
	}
	c.warnIgnored(at("services", c.in.Name), []ignored{{"mac_address", c.in.MacAddress != "" && !usesServiceMAC, chosenByNodes}})
	if c.isOnlyOnLAN() {
		c.confineToLAN()
	}
}

// isOnlyOnLAN reports whether macvlan networks are the only ones of the service that lead outside.
func (c *serviceConverter) isOnlyOnLAN() bool {
	for name := range c.in.Networks {
		if n := c.project.Networks[name]; !n.Internal && n.Driver != macvlan {
			return false
		}
	}
	return len(c.in.Networks) > 0 && !c.isInternal()
}

// confineToLAN takes from a service what only a bridge network gives in Docker. Its ports stay declared, for Ingresses.
func (c *serviceConverter) confineToLAN() {
	x := c.spec
	for i := range x.LAN {
		x.LAN[i].Exclusive = true
	}
	if len(c.in.Ports) > 0 {
		meta.SetEntry(&c.unpublished, c.in.Name, writtenPorts{slices.Clone(x.Ports), x.NodePorts})
		c.warn(at("services", c.in.Name, "ports"), notPublished)
	}
	for i := range x.Ports {
		x.Ports[i].Publish, x.Ports[i].HostPort = "", 0
	}
	x.NodePorts = nil
}

const notPublished = "are not published, as in Docker, since only macvlan networks lead to the service; " +
	"to publish them, add the network default"

// writtenPorts are those of a service as its files publish them.
type writtenPorts struct {
	ports     []v1.ServicePort
	nodePorts []v1.NodePort
}

// HasUnpublishedPorts reports whether the files have ports for a service that is only on macvlan networks.
func (p *Project) HasUnpublishedPorts(s *v1.Service) bool {
	_, has := p.unpublished[p.written[s.Metadata.Name]]
	return has
}

// Publish opens such ports after all. It returns some warnings without the one that says otherwise.
func (p *Project) Publish(s *v1.Service, warnings []manifest.Problem) []manifest.Problem {
	name := p.written[s.Metadata.Name]
	written := p.unpublished[name]
	for i, port := range written.ports {
		s.Spec.Ports[i].Publish, s.Spec.Ports[i].HostPort = port.Publish, port.HostPort
	}
	s.Spec.NodePorts = written.nodePorts
	return slices.DeleteFunc(warnings, func(w manifest.Problem) bool {
		return w.Path == "services."+name+".ports" && w.Reason == notPublished
	})
}

func (c *serviceConverter) lanInterface(name, mac string) {
	n, here := c.project.Networks[name], at("services", c.in.Name, "networks", name)
	address, err := netip.ParseAddr(c.attachment(name).Ipv4Address)
	if err != nil {
		c.warn(here, "gives the task no address on the LAN, since Warren chooses none there; write an ipv4_address")
		return
	}
	subnet, gateway := poolOf(n, address)
	if !subnet.IsValid() {
		c.warn(append(here, "ipv4_address"), "is left out: no subnet in networks.%s.ipam.config has it", name)
		return
	}
	l := v1.LANInterface{Address: netip.PrefixFrom(address, subnet.Bits()).String(), Parent: n.DriverOpts["parent"], MAC: mac}
	if l.Parent == "" || n.Internal { // Docker connects such a network to nothing outside
		c.warn(append(here, "ipv4_address"), "is left out: only a network with driver_opts.parent, and not internal, is on the LAN")
		return
	}
	if name == c.gatewayNetwork() {
		l.Gateway = gateway
	}
	c.setIfValid(at("networks", name, "ipv4_address"), func(x *v1.ServiceSpec) { x.LAN = append(slices.Clip(x.LAN), l) })
	for _, key := range meta.SortedKeys(n.DriverOpts) {
		isDefault := key == "macvlan_mode" && n.DriverOpts[key] == "bridge"
		if key != "parent" && !isDefault {
			c.warn(at("networks", name, "driver_opts", key), "is left out: the link has the mode bridge, and no other options")
		}
	}
}

// poolOf returns the subnet of a network that has an address, and its gateway.
func poolOf(n types.NetworkConfig, address netip.Addr) (subnet netip.Prefix, gateway string) {
	for _, pool := range n.Ipam.Config {
		if subnet, _ := netip.ParsePrefix(pool.Subnet); subnet.Contains(address) {
			return subnet, gatewayOf(pool, subnet)
		}
	}
	return netip.Prefix{}, ""
}

// gatewayOf returns the gateway of a pool. Docker's default is the first address that it may assign.
func gatewayOf(pool *types.IPAMPool, subnet netip.Prefix) string {
	first := subnet.Masked().Addr().Next()
	if assigned, err := netip.ParsePrefix(pool.IPRange); err == nil && first.Less(assigned.Masked().Addr()) {
		first = assigned.Masked().Addr()
	}
	return cmp.Or(pool.Gateway, first.String())
}

// primaryNetwork returns the network to which Docker applies the mac_address of a service.
func (c *serviceConverter) primaryNetwork() string { return c.in.NetworksByPriority()[0] }

// gatewayNetwork returns the network through which Docker routes by default. The service has one that is not internal.
func (c *serviceConverter) gatewayNetwork() string {
	all := c.project.Networks
	names := slices.DeleteFunc(meta.SortedKeys(c.in.Networks), func(name string) bool { return all[name].Internal })
	return slices.MinFunc(names, func(a, b string) int {
		byPriority := cmp.Compare(c.attachment(b).GatewayPriority, c.attachment(a).GatewayPriority)
		return cmp.Or(byPriority, cmp.Compare(all[a].Name, all[b].Name))
	})
}
