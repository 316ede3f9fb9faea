package compose

import v1 "warren.io/warren/apis/v1"

// dns converts how a service resolves names.
func (c *serviceConverter) dns() {
	c.spec.DNS = v1.DNS{Searches: append([]string{label(c.project.Name) + ".warren"}, c.in.DNSSearch...), Options: c.in.DNSOpts}
}
