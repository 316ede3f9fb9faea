package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// egress converts x-warren.egress, which is written like the field of a Service. Unlike other keys it is refused and
// never left out, since the tasks would then reach everything.
func (c *serviceConverter) egress() {
	c.refuseMisplacedOptions()
	options, _ := c.in.Extensions[warrenKey].(map[string]any)
	value, given := options["egress"]
	if !given {
		return
	}
	here := at("services", c.in.Name, warrenKey, "egress")
	if obstacle := c.obstacleToEgress(); obstacle != "" {
		c.refuse(here, "%s", obstacle)
		return
	}
	fields, isMap := value.(map[string]any)
	if !isMap {
		c.refuse(here, "is neither {}, which allows nothing outside, nor like {allow: [{to: 192.168.1.5, ports: [443]}]}")
		return
	}
	e, known := &v1.Egress{}, len(c.problems)
	for _, key := range meta.SortedKeys(fields) {
		switch here := slices.Concat(here, at(key)); key {
		case "mode":
			e.Mode = v1.EgressMode(plainText(fields[key]))
		case "allow":
			for _, item := range c.list(here, fields[key]) {
				e.Allow = append(e.Allow, c.destination(here, item))
			}
		default:
			c.refuse(here, "is unknown; the keys are allow and mode")
		}
	}
	if len(c.problems) == known { // otherwise its validation would only report consequences
		c.spec.Egress = e
	}
}

// obstacleToEgress says in the terms of Compose why the networks of a service rule out egress, or returns "".
func (c *serviceConverter) obstacleToEgress() string {
	owner, isShared := strings.CutPrefix(c.in.NetworkMode, types.ServicePrefix)
	switch {
	case c.spec.HostNetwork:
		return "cannot be enforced in the network of the host; publish ports instead, or leave egress out"
	case isShared:
		return fmt.Sprintf("has no effect with network_mode: %s; write it in service %s, whose rules apply to both",
			c.in.NetworkMode, owner)
	case len(c.spec.LAN) > 0:
		return "cannot be enforced on a macvlan network, whose packets do not pass the node; leave one of them out"
	case c.spec.Internal:
		return "has no effect, since all networks of the service are internal; to reach what it allows, add the network default"
	}
	return ""
}

// refuseMisplacedOptions is needed because Compose accepts keys that begin with x- anywhere, and a service would run
// without the fence or the lock that its author has written.
func (c *serviceConverter) refuseMisplacedOptions() {
	for _, name := range meta.SortedKeys(c.in.Networks) {
		if c.project.Networks[name].Extensions[warrenKey] != nil {
			c.refuse(at("networks", name, warrenKey), "has no effect on a network; write it in each service")
		}
	}
	if c.in.Deploy != nil && c.in.Deploy.Extensions[warrenKey] != nil {
		c.refuse(at("services", c.in.Name, "deploy", warrenKey), "has no effect in deploy; write it beside image")
	}
	for _, key := range meta.SortedKeys(c.in.Extensions) {
		options, _ := c.in.Extensions[key].(map[string]any)
		_, hasEgress := options["egress"]
		isMisspelt := key != warrenKey && hasEgress && meta.Suggest(strings.ToLower(key), []string{warrenKey}) != ""
		if isMisspelt || key == "x-egress" || strings.HasPrefix(key, warrenKey+".") {
			c.refuse(at("services", c.in.Name, key), "has no effect; write it like %s: {egress: ...}", warrenKey)
		}
	}
}

func (c *serviceConverter) destination(allow []string, item any) (d v1.Destination) {
	fields, _ := item.(map[string]any)
	if fields["to"] == nil {
		c.refuse(allow, "has an entry without the key to; write each like {to: 192.168.1.5, ports: [443]}")
		return d
	}
	d.To = plainText(fields["to"])
	for _, key := range meta.SortedKeys(fields) {
		switch here := slices.Concat(allow, at(d.To, key)); key {
		case "to":
		case "except":
			for _, part := range c.list(here, fields[key]) {
				d.Except = append(d.Except, plainText(part))
			}
		case "ports":
			d.Ports = []v1.DestinationPort{} // an empty list is invalid, whereas none allows all ports
			for _, port := range c.list(here, fields[key]) {
				d.Ports = append(d.Ports, v1.DestinationPort(plainText(port)))
			}
		default:
			c.refuse(here, "is unknown; the keys are to, ports and except")
		}
	}
	return d
}

func (c *serviceConverter) list(here []string, value any) []any {
	items, isList := value.([]any)
	if !isList {
		c.refuse(here, "is not a list; write its entries in [ ]")
	}
	return items
}

// plainText returns the text of a number or a string in an extension, for which the library knows no types.
func plainText(value any) string { return strings.TrimSpace(fmt.Sprint(value)) }
