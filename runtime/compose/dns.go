package compose

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// dockerResolver is the address at which Docker answers for services. The node does that here, and is always asked first.
const dockerResolver = "127.0.0.11"

// dns converts how a service resolves names. As in Docker, its servers are only asked for what is no service, except in the network of
// the host.
func (c *serviceConverter) dns() {
	d := v1.DNS{Searches: []string{label(c.project.Name) + ".warren"}}
	for _, domain := range c.in.DNSSearch {
		if domain = strings.TrimSuffix(domain, "."); domain != "" { // "." stands for none
			d.Searches = append(d.Searches, domain)
		}
	}
	for _, option := range c.in.DNSOpts {
		if option != "ndots:0" { // Docker needs no search domain for services. With it, musl would use none, and find no service here.
			d.Options = append(d.Options, option)
		}
	}
	servers := slices.DeleteFunc(slices.Clone([]string(c.in.DNS)), func(s string) bool { return s == "" || s == dockerResolver })
	switch {
	case len(servers) == 0:
	case c.inHostNetwork():
		d.Nameservers = servers
	default:
		d.Forwarders = servers
	}
	c.spec.DNS = d
}

func (c *serviceConverter) inHostNetwork() bool {
	for name := range c.in.Networks {
		if n := c.project.Networks[name]; bool(n.External) && n.Name == "host" {
			return true
		}
	}
	return c.in.NetworkMode == "host"
}
