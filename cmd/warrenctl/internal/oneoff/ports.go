package oneoff

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// parsePort parses both of Docker's forms. Fields that have their default stay empty.
func parsePort(s string) (n v1.NodePort, err error) {
	f := map[string]string{}
	if strings.Contains(s, "=") {
		if f, err = parseFields(s, "published", "target", "protocol", "mode"); err != nil {
			return n, err
		}
	} else {
		ports, protocol, _ := strings.Cut(s, "/")
		parts := strings.Split(ports, ":")
		if rest, isIPv6 := strings.CutPrefix(ports, "[::]:"); isIPv6 && strings.Count(rest, ":") == 1 {
			parts = append([]string{v1.AnyIPv6}, strings.Split(rest, ":")...)
		}
		if len(parts) > 3 {
			return n, fmt.Errorf("%q is not supported; write [ADDRESS:][PORT:]TARGET, with an IPv4 address or [::]", s)
		}
		parts = append(make([]string, 3-len(parts)), parts...)
		f["published"], f["target"], f["protocol"] = parts[1], parts[2], protocol
		if parts[0] != "0.0.0.0" {
			n.HostIP = parts[0]
		}
	}
	var errs [4]error
	n.Protocol, errs[0] = oneOf(map[string]v1.Protocol{"tcp": "", "udp": v1.UDP})(cmp.Or(strings.ToLower(f["protocol"]), "tcp"))
	n.Publish, errs[1] = oneOf(map[string]v1.PublishMode{"ingress": "", "host": v1.PublishHost})(cmp.Or(f["mode"], "ingress"))
	n.TargetPort, n.Count, errs[2] = parseRange(f["target"])
	if published := f["published"]; published != "" && published != "0" {
		var count int
		if n.HostPort, count, errs[3] = parseRange(published); errs[2] == nil && errs[3] == nil && count != n.Count {
			errs[3] = fmt.Errorf("%q has ranges of different lengths", s)
		}
	}
	return n, errors.Join(errs[:]...)
}

// parseRange parses PORT or PORT-PORT. count is 0 for a single port.
func parseRange(s string) (first, count int, err error) {
	from, to, isRange := strings.Cut(s, "-")
	if !isRange {
		to = from
	}
	first, _ = strconv.Atoi(from)
	last, _ := strconv.Atoi(to)
	switch {
	case first < 1 || last < first || last > 65535:
		return 0, 0, fmt.Errorf("%q is not a port from 1 to 65535, or a range of them", s)
	case last == first:
		return first, 0, nil
	}
	return first, last - first + 1, nil
}

func sameProtocol(a, b v1.Protocol) bool { return cmp.Or(a, v1.TCP) == cmp.Or(b, v1.TCP) }

// addPort publishes a port, in place of what has its number on the nodes. What spec.ports can express is written there.
func addPort(t flagTarget, s string) error {
	n, err := parsePort(s)
	if err != nil {
		return err
	}
	for i, p := range t.Ports {
		if p.Publish != "" && p.HostPort == n.HostPort && sameProtocol(p.Protocol, n.Protocol) {
			t.Ports[i].Publish, t.Ports[i].HostPort = "", 0
		}
	}
	sameNumber := func(o v1.NodePort) bool {
		return o.HostPort == n.HostPort && o.HostIP == n.HostIP && sameProtocol(o.Protocol, n.Protocol) &&
			(n.HostPort != 0 || o.TargetPort == n.TargetPort)
	}
	if p := t.servicePort(n); p != nil && p.Publish == "" && n.HostIP == "" && n.HostPort != 0 {
		p.Publish, p.HostPort = cmp.Or(n.Publish, v1.PublishCluster), n.HostPort
		t.NodePorts = without(t.NodePorts, sameNumber)
	} else {
		t.NodePorts = replace(t.NodePorts, n, sameNumber)
	}
	return nil
}

// servicePort returns the port of the service that leads to the target of n, and adds it if there is none. It returns nil for a
// range, and if that number leads elsewhere.
func (t flagTarget) servicePort(n v1.NodePort) *v1.ServicePort {
	leads := func(p v1.ServicePort) bool {
		return cmp.Or(p.TargetPort, p.Port) == n.TargetPort && sameProtocol(p.Protocol, n.Protocol)
	}
	taken := func(p v1.ServicePort) bool { return p.Port == n.TargetPort && sameProtocol(p.Protocol, n.Protocol) }
	i := slices.IndexFunc(t.Ports, leads)
	switch {
	case n.Count > 0, i < 0 && slices.ContainsFunc(t.Ports, taken):
		return nil
	case i < 0:
		i, t.Ports = len(t.Ports), append(t.Ports, v1.ServicePort{Port: n.TargetPort, Protocol: n.Protocol})
	}
	return &t.Ports[i]
}

// removePort closes what is published for a port of the tasks. The port stays at the service's own address, where other services and
// ingresses may use it.
func removePort(t flagTarget, s string) error {
	n, err := parsePort(s)
	if err != nil {
		return err
	}
	found, meant := false, 0
	matches := func(target, host int, protocol v1.Protocol) bool {
		if host == n.TargetPort && sameProtocol(protocol, n.Protocol) {
			meant = target
		}
		is := target == n.TargetPort && sameProtocol(protocol, n.Protocol) && (n.HostPort == 0 || n.HostPort == host)
		found = found || is
		return is
	}
	for i, p := range t.Ports {
		if matches(p.TargetPort, p.HostPort, p.Protocol) {
			t.Ports[i].Publish, t.Ports[i].HostPort = "", 0
		}
	}
	t.NodePorts = without(t.NodePorts, func(o v1.NodePort) bool { return matches(o.TargetPort, o.HostPort, o.Protocol) })
	if !found && meant != 0 {
		return fmt.Errorf("%d is the node port; write the port of the tasks, %d, or %[1]d:%[2]d", n.TargetPort, meant)
	}
	return nil
}
