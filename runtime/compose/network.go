package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// network converts networks, names and dependencies.
func (c *serviceConverter) network() {
	here := at("services", c.in.Name, "network_mode")
	c.dependencies()
	if other, ok := strings.CutPrefix(c.in.NetworkMode, types.ServicePrefix); ok {
		c.shareNetwork(other)
		return
	}
	c.spec.ExtraHosts = extraHosts(c.in.ExtraHosts)
	c.dns()
	c.spec.Aliases = c.aliases()
	switch mode := c.in.NetworkMode; mode {
	case "host":
		c.spec.HostNetwork = true
		c.askPermission(v1.AllowHostNetwork, here)
		return
	case "bridge", "default":
		c.spec.Networks = []string{c.name("default")}
	case "":
	case "none":
		c.refuse(here, "has no equivalent here, and cannot be left out: tasks can reach outside networks")
	default:
		c.refuse(here, "has no equivalent here, and cannot be left out: to share the network of a service, write service:NAME")
	}
	for _, name := range meta.SortedKeys(c.in.Networks) {
		n := c.project.Networks[name]
		if bool(n.External) && n.Name == "host" {
			c.spec.HostNetwork, c.spec.Networks = true, nil
			c.askPermission(v1.AllowHostNetwork, at("networks", name))
			return
		}
		if bool(n.External) && n.Name == "none" {
			c.refuse(at("networks", name), "has no equivalent here, and cannot be left out: tasks can reach outside networks")
		}
		c.spec.Networks = append(c.spec.Networks, truncateName(label(n.Name)))
	}
	if c.spec.Internal = c.isInternal(); !c.spec.Internal {
		c.ports()
	} else if len(c.in.Ports) > 0 {
		c.warn(at("services", c.in.Name, "ports"), "are not published, as in Docker, since all networks of the service are internal; add another one")
	}
}

// isInternal reports whether none of the networks of a service leads outside.
func (c *serviceConverter) isInternal() bool {
	for name := range c.in.Networks {
		if !c.project.Networks[name].Internal {
			return false
		}
	}
	return len(c.in.Networks) > 0
}

// shareNetwork converts network_mode: service:NAME. That service may share the network of a third one, or of the host.
func (c *serviceConverter) shareNetwork(name string) {
	here, owner := at("services", c.in.Name, "network_mode"), c.project.Services[name]
	for range len(c.project.Services) { // the library refuses cycles
		if next, ok := strings.CutPrefix(owner.NetworkMode, types.ServicePrefix); ok {
			name, owner = next, c.project.Services[next]
		}
	}
	for _, f := range []struct {
		key  string
		size int
	}{
		{"ports", len(c.in.Ports)}, {"extra_hosts", len(c.in.ExtraHosts)},
		{"dns", len(c.in.DNS)}, {"dns_search", len(c.in.DNSSearch)}, {"dns_opt", len(c.in.DNSOpts)},
	} {
		if f.size > 0 {
			c.refuse(at("services", c.in.Name, f.key), "has no effect with network_mode: %s; write it in service %s", c.in.NetworkMode, name)
		}
	}
	of := serviceConverter{converter: c.converter, in: &owner, spec: c.spec}
	if !of.inHostNetwork() {
		c.spec.NetworkOf = c.name(name)
		return
	}
	c.spec.HostNetwork, c.spec.ExtraHosts = true, extraHosts(owner.ExtraHosts)
	of.dns()
	c.ask(manifest.Grant{Permission: v1.AllowHostNetwork}, here,
		"is the network of the node, and needs the cluster's permission: warrenctl help devices")
}

// groups converts group_add.
func (c *serviceConverter) groups() {
	for _, g := range c.in.GroupAdd {
		c.spec.SupplementalGroups = append(c.spec.SupplementalGroups, v1.Group(g))
	}
}

// aliases returns more names at which a project finds a service: its own if it has dots, those of its container, its host and its
// networks, and those of links to it.
func (c *serviceConverter) aliases() (out []string) {
	add := func(name string) {
		name = strings.ToLower(name)
		isOwnName := label(name) == label(c.in.Name) && !strings.Contains(name, ".")
		switch {
		case isOwnName || slices.Contains(out, name):
		case !v1.IsAlias(name):
			c.warn(at("services", c.in.Name), "is not found as %q, which is no valid name in DNS", name)
		case len(out) == v1.MaxAliases:
			c.warn(at("services", c.in.Name), "is not found as %q, since a service has at most %d aliases", name, v1.MaxAliases)
		default:
			out = append(out, name)
		}
	}
	for _, name := range []string{c.in.Name, c.in.ContainerName, c.in.Hostname} {
		if v1.IsAlias(strings.ToLower(name)) { // these have other uses, and a hostname may be a template
			add(name)
		}
	}
	for _, name := range meta.SortedKeys(c.in.Networks) {
		if n := c.in.Networks[name]; n != nil {
			for _, a := range n.Aliases {
				add(a)
			}
		}
	}
	for _, name := range meta.SortedKeys(c.project.Services) {
		for _, link := range c.project.Services[name].Links {
			if to, alias, two := strings.Cut(link, ":"); two && to == c.in.Name {
				add(alias)
			}
		}
	}
	return out
}
