package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// network converts networks, names and dependencies.
func (c *serviceConverter) network() {
	here := at("services", c.in.Name, "network_mode")
	c.spec.ExtraHosts = lines(c.in.ExtraHosts, "%s:%s")
	c.dns()
	c.spec.Aliases = c.aliases()
	for _, name := range meta.SortedKeys(c.in.DependsOn) {
		d := c.in.DependsOn[name]
		if _, there := c.project.Services[name]; !there {
			continue // an optional dependency
		}
		condition := map[string]v1.DependencyCondition{types.ServiceConditionStarted: v1.DependsStarted, types.ServiceConditionHealthy: v1.DependsReady,
			types.ServiceConditionCompletedSuccessfully: v1.DependsCompleted}[d.Condition]
		c.spec.DependsOn = append(c.spec.DependsOn, v1.Dependency{Service: c.name(name), Condition: condition})
	}
	switch mode := c.in.NetworkMode; mode {
	case "host":
		c.spec.HostNetwork = true
		c.warn(here, "needs the cluster's permission: warrenctl help devices")
		return
	case "bridge", "default":
		c.spec.Networks = []string{c.name("default")}
	case "":
	case "none":
		c.refuse(here, "has no equivalent here, and cannot be left out: tasks reach the world outside")
	default:
		c.refuse(here, "has no equivalent here, and cannot be left out: write what shares a network as one Service with sidecars: warrenctl help services")
	}
	for _, name := range meta.SortedKeys(c.in.Networks) {
		n := c.project.Networks[name]
		switch {
		case bool(n.External) && n.Name == "host":
			c.spec.HostNetwork, c.spec.Networks = true, nil
			c.warn(at("networks", name), "needs the cluster's permission: warrenctl help devices")
			return
		case n.Driver == "macvlan" || n.Driver == "ipvlan":
			c.warn(at("networks", name, "driver"), "tasks have no addresses of the network outside; write ports, or network_mode: host")
		}
		c.spec.Networks = append(c.spec.Networks, label(n.Name))
	}
	c.ports()
}

// aliases returns more names at which a project finds a service: its own if it has dots, those of its container, its host and its
// networks, and those of links to it.
func (c *serviceConverter) aliases() (out []string) {
	add := func(name string) {
		name = strings.ToLower(name)
		if v1.IsAlias(name) && (label(name) != label(c.in.Name) || strings.Contains(name, ".")) && !slices.Contains(out, name) && len(out) < v1.MaxAliases {
			out = append(out, name)
		}
	}
	add(c.in.Name)
	add(c.in.ContainerName)
	add(c.in.Hostname)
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
